import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { createProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { sleep, systemClock } from '../../../src/base/clock.js';
import { connect } from '../../../src/client/client.js';
import { serve } from '../../support/servers/served.js';
import { listenerDeps } from '../../support/servers/stream-memory.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

it('passes through an HTTP/1.1 proxy even with retries disabled', async () => {
  const { url, server } = await serve(new MemoryStore());
  const proxy = createServer(({ method, headers, url: path }, response) => {
    const onwards = request(url + path, { method, headers }, (upstream) => {
      response.writeHead(upstream.statusCode!, upstream.headers);
      upstream.pipe(response);
    });
    response.req.pipe(onwards);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const client = connect(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, { retryCount: 0 });
  const bytes = Buffer.alloc(200_000, 'much');
  const { digest } = await client.put(bytes);
  expect((await buffer(client.get(digest))).equals(bytes)).toBe(true);
  client.close();
  proxy.close();
  proxy.closeAllConnections();
  await server.close();
});

it('does not end the request of a call whose source has failed', async () => {
  const [arrived, outcome] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
  const listener = createProtocolListener({
    handler() {},
    streams(stream) {
      stream.listen({
        data: () => arrived.resolve(),
        end: () => outcome.resolve('ended'),
        closed: () => outcome.resolve('reset'),
      });
      return true;
    },
    ...listenerDeps(),
  });
  onTestFinished(listener.drain);
  const client = connect(`http://127.0.0.1:${(await listener.listen({ host: '127.0.0.1', port: 0 })).port}`);
  onTestFinished(() => client.close());
  async function* blocks() {
    yield 'the first of two';
    await arrived.promise;
    await sleep(systemClock, 20);
    throw new Error('unreadable');
  }
  await expect((await client.blocks()).append(1, blocks())).rejects.toThrow('unreadable');
  expect(await outcome.promise).toBe('reset');
});
