import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { connect } from '../../../src/client/client.js';
import { MemoryStore } from '../../../src/store/cas/memory-store.js';
import { serve } from '../../support/served.js';

it('a client that retries nothing gets through a proxy of HTTP/1.1', async () => {
  const { url, server } = await serve(new MemoryStore());
  const proxy = createServer(({ method, headers, url: path }, answer) => {
    const onwards = request(url + path, { method, headers }, (answered) => {
      answer.writeHead(answered.statusCode!, answered.headers);
      answered.pipe(answer);
    });
    answer.req.pipe(onwards);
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
