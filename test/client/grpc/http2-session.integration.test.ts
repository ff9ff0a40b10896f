import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { connect } from '../../../src/client/client.js';
import { MemoryStore } from '../../support/memory-store.js';
import { serve } from '../../support/served.js';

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
