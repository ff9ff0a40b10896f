// Transfers through sockets that behave like those of nock and msw.

import { writeFile } from 'node:fs/promises';
import { Agent } from 'node:http';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { serve } from '../../support/servers/served.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

/** Connects only after the first write, confirms writes before it passes them on, and delivers reads late. */
class MockSocket extends Socket {
  override connecting = true;
  #real: Socket | undefined;

  constructor(private readonly open: () => Socket) {
    super();
    // Without a handle, each `ref` and `unref` waits for `connect`.
    this.setMaxListeners(0);
  }

  override write(bytes: Uint8Array | string, ...rest: unknown[]): boolean {
    this.#real ??= this.open()
      .on('connect', () => Object.assign(this, { connecting: false }).emit('connect'))
      .on('data', (piece) => setImmediate(() => this.push(piece)))
      .on('error', (error) => this.destroy(error));
    setTimeout(() => this.#real!.write(bytes), 20);
    const done = rest.at(-1);
    if (typeof done === 'function') process.nextTick(done);
    return true;
  }

  override _read(): void {}

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#real?.destroy();
    super._destroy(error, done);
  }
}

it('stores and reads the right bytes through an interceptor', async () => {
  const { server, url } = await serve(new MemoryStore());
  const client = connect(url);
  onTestFinished(() => {
    vi.restoreAllMocks();
    client.close();
    return server.close();
  });
  const [{ createConnection }, { connect: connectSocket }] = [Agent.prototype, Socket.prototype];
  const http1 = vi.spyOn(Agent.prototype, 'createConnection').mockImplementation(function (this: Agent, options) {
    return new MockSocket(() => createConnection.call(this, options) as Socket);
  });
  // Newer interceptors patch every socket, including those of HTTP/2.
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket, ...args) {
    return connectSocket.apply(Object.assign(this, { _writeGeneric: Reflect.get(this, '_writeGeneric') }), args);
  });
  const [path, content] = [join(await testDirectory(), 'file'), Buffer.from(seededRandom(1).bytes(9_000_000))];
  await writeFile(path, content);
  const files = await client.files();
  await files.uploadFile('a', path);
  expect(content.equals(await files.download('a'))).toBe(true);
  http1.mockClear();
  expect(content.equals(await client.bytes((await client.putFile(path)).digest))).toBe(true);
  expect(http1).toHaveBeenCalled();
});
