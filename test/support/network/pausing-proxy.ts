// A TCP proxy that stops a client at a chosen point of its conversation, so that a test can act between two of its requests.

import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface PausingProxy {
  readonly url: string;
  close(): Promise<void>;
}

/**
 * Counts the turns of all its connections: a turn ends when a client sends again after it has received. The bytes that begin
 * turn number `turn`, and all later ones, wait until `action` has settled. `close` rejects if `action` has.
 */
export async function startPausingProxy(
  targetUrl: string,
  turn: number,
  action: () => Promise<void>,
): Promise<PausingProxy> {
  const sockets = new Set<Socket>();
  const target = new URL(targetUrl);
  let [turns, hasReceived] = [0, true];
  let acted = Promise.resolve();
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: Number(target.port), host: target.hostname, noDelay: true });
    const afterAction = (step: () => void) => void acted.then(step, step);
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on('error', () => {});
    }
    client.on('data', (bytes) => {
      if (hasReceived && ++turns === turn) acted = action();
      hasReceived = false;
      afterAction(() => upstream.write(bytes));
    });
    client.on('close', () => afterAction(() => upstream.end()));
    upstream.on('data', () => {
      hasReceived = true;
    });
    upstream.pipe(client);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async close() {
      await acted.finally(() => {
        server.close();
        for (const socket of sockets) socket.destroy();
      });
    },
  };
}
