// The check that embedded servers leave nothing behind. It runs in a process of its own, whose timers and mappings no other test changes.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';

const program = `
  import { createHook } from 'node:async_hooks';
  import { existsSync, readFileSync } from 'node:fs';
  import { setImmediate as nextTurn } from 'node:timers/promises';
  import { connect, digestBlob } from 'cairn';
  import { startServer } from 'cairn/server';

  // Node's own timers, as for its cached Date header, do not come from these functions.
  const timers = new Map();
  createHook({
    init(id, type) {
      const stack = type === 'Timeout' ? new Error().stack : '';
      if (/at set(Timeout|Interval) /.test(stack)) timers.set(id, stack);
    },
    destroy: (id) => timers.delete(id),
  }).enable();

  // The blob table and the store's other large arrays are in shared memory.
  const buffers = [];
  globalThis.SharedArrayBuffer = new Proxy(SharedArrayBuffer, {
    construct(Type, values) {
      const buffer = new Type(...values);
      if (buffer.byteLength > 4096) buffers.push(new WeakRef(buffer));
      return buffer;
    },
  });
  const mappings = () => (existsSync('/proc/self/maps') ? readFileSync('/proc/self/maps', 'latin1').split('\\n').length : 0);

  const blobs = Array.from({ length: 3000 }, (_, n) => Buffer.from('blob ' + n)).map((bytes) => ({ bytes, digest: digestBlob(bytes) }));
  const closed = [];
  const mappingsBefore = mappings();
  let addedMappings = 0;
  async function use(options) {
    const server = await startServer(options);
    const client = connect(server.url);
    await client.putSmall(blobs);
    await client.bytes((await client.put(Buffer.alloc(300_000, 1))).digest);
    addedMappings = Math.max(addedMappings, mappings() - mappingsBefore);
    client.close();
    await server.close();
    closed.push(server);
  }
  while (closed.length < Number(process.argv[1])) await use(closed.length % 2 === 0 ? {} : { cacheBytes: 2 ** 30 });

  // The compiler's threads and closing sockets may hold on to a server for a while.
  const keptBuffers = () => buffers.filter((buffer) => buffer.deref() !== undefined).length;
  for (let round = 0; round < 200 && timers.size + keptBuffers() > 0; round++) {
    await nextTurn();
    gc();
  }
  console.log(JSON.stringify({ count: closed.length, timers: [...timers.values()], keptBuffers: keptBuffers(), addedMappings }));
`;

/** Starts, fills and closes that many servers, every second one as a cache. */
export async function expectNothingLeftBy(count: number): Promise<void> {
  const args = ['--expose-gc', '--input-type=module', '--eval', program, `${count}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: projectRoot });
  const { addedMappings, ...left } = JSON.parse(stdout);
  expect(left).toEqual({ count, timers: [], keptBuffers: 0 });
  // V8's heap takes several hundred. One table with a reservation for each shard would take 2,000.
  expect(addedMappings).toBeLessThan(1500);
}
