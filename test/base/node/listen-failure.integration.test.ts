import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it } from 'vitest';
import { listenFailure } from '../../../src/base/node/listen-failure.js';

async function failure(host: string, port: number): Promise<string> {
  const server = createServer().listen(port, host);
  const [cause] = await once(server, 'error');
  return listenFailure(cause, { host, port }, '--listen').message;
}

it('suggests a fix when it cannot listen on an address', async () => {
  const taken = createServer().listen(0, '127.0.0.1');
  await once(taken, 'listening');
  const { port } = taken.address() as { port: number };
  expect(await failure('127.0.0.1', port)).toMatch(
    new RegExp(
      `^port ${port} on 127.0.0.1 is already in use: .* --listen 127.0.0.1:${port === 65_535 ? port - 1 : port + 1}$`,
    ),
  );
  taken.close();
  // An address reserved for documentation, which no machine has.
  expect(await failure('192.0.2.1', 9000)).toMatch(/^192\.0\.2\.1 is not an address of this machine/);
});
