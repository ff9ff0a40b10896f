// Finds free loopback ports for programs that must know each other's ports before they start. The ports are below the
// ephemeral range, so the kernel does not hand them out before the program binds or while it restarts.

import { createServer } from 'node:net';

/** `fetch` and browsers refuse to connect to certain ports, of which 10080 is the highest. */
const first = 10_081;
const end = 32_000;
/** Test files run in concurrent processes, so each process starts at a different port. */
let next = first + ((process.pid * 7919) % (end - first));

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    if (await isFree(next)) ports.push(next);
    next = next + 1 < end ? next + 1 : first;
  }
  return ports;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
