// A server behind proxies that use HTTP/1.1 upstream, as most do by default.

import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { everyKey, textKey } from '../../../src/meta/keys.js';
import { iterate, putOne, take } from '../../conformance/kv-kit.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

let served: Served;
let proxy: Server;
let client: CairnClient;

/** Forwards a request, and its response without the trailers. */
function pass(request: IncomingMessage | Http2ServerRequest, response: ServerResponse | Http2ServerResponse): void {
  const { te: _, ...headers } = Object.fromEntries(
    Object.entries(request.headers).filter(([name]) => !name.startsWith(':') && name !== 'connection'),
  );
  const onward = httpRequest(`${served.url}${request.url}`, { method: request.method!, headers }, (upstream) => {
    (response as ServerResponse).writeHead(upstream.statusCode!, {
      'content-type': upstream.headers['content-type'] ?? 'text/plain',
    });
    upstream.pipe(response as ServerResponse);
    upstream.on('error', () => response.destroy());
  });
  onward.on('error', () => response.destroy());
  response.on('close', () => onward.destroy());
  request.pipe(onward);
}

const proxies = {
  'that speaks HTTP/1.1 alone': () => createServer(pass),
  'that speaks HTTP/2 to clients': () => createHttp2Server(pass),
};

describe.each(Object.entries(proxies))('a proxy %s', (_, create) => {
  beforeEach(async () => {
    served = await serve(new MemoryStore(), { transportTokens: 'required' });
    proxy = create() as Server;
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    client = connect(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  });

  afterEach(async () => {
    client.close();
    await new Promise((resolve) => proxy.close(resolve));
    await served.server.close();
  });

  it('passes blobs, calls and watches', async () => {
    const blobs = [10, 300_000, 3_000_000].map((size) => seededRandom(size).bytes(size));
    // Run concurrently, so that several calls detect the protocol.
    const stored = await Promise.all(blobs.map((bytes) => client.put(bytes)));
    for (const [i, { digest }] of stored.entries()) {
      const pieces: Uint8Array[] = [];
      for await (const piece of client.get(digest)) pieces.push(piece);
      expect(Buffer.concat(pieces).equals(blobs[i]!)).toBe(true);
    }
    expect(await client.missing(stored.map(({ digest }) => digest))).toEqual([]);
    expect(await client.delete([stored[0]!.digest.hash])).toEqual([true]);
    await expect(client.digestOf(stored[0]!.digest.hash)).rejects.toMatchObject({ code: 'not_found' });
    const kv = await client.metadata();
    const watch = iterate(kv.watch(everyKey, { from: await putOne(kv, textKey('key'), 'a') }));
    expect(await take(watch, 1)).toHaveLength(1);
    await kv.close();
  });
});
