// Both clients suggest a fix when the address is wrong.

import { createServer } from 'node:http';
import type { AddressInfo, Server } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, FileClient } from '../../../src/client/client.js';
import { useAuthority } from '../../support/network/certificates.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { type Served, serve } from '../../support/servers/served.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const authority = useAuthority();
let plain: Served;
let secure: Served;
/** Keyed by the status that they return for every request. */
const webServers = new Map<number, Server>();
const webServerUrl = (status: number) => `http://127.0.0.1:${(webServers.get(status)!.address() as AddressInfo).port}`;

beforeAll(async () => {
  plain = await serve(new MemoryStore());
  secure = await serve(new MemoryStore(), { tls: { ...authority.server, clientCa: undefined } });
  for (const status of [200, 404]) {
    const server = createServer((_, response) => response.writeHead(status).end('hello'));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    webServers.set(status, server);
  }
});
afterAll(async () => {
  for (const server of webServers.values()) server.close();
  for (const { server } of [plain, secure]) await server.close();
});

const options = { retryCount: 1, retryIntervalMilliseconds: 1 };
const clients = {
  async blobs(url: string): Promise<unknown> {
    const client = connect(url, options);
    try {
      return await client.missing([]).then(() => client.recommendedConcurrency());
    } finally {
      client.close();
    }
  },
  async files(url: string): Promise<unknown> {
    const client = new FileClient({ addresses: [url], ...options });
    try {
      return await client.list();
    } finally {
      client.close();
    }
  },
};

describe.each(Object.entries(clients))('the client of %s', (_, call) => {
  it.each([
    ['https for a plain server', () => plain.url.replace('http:', 'https:'), /try http:/],
    ['http for a server with TLS', () => secure.url.replace('https:', 'http:'), /try https:/],
    ['a server with an unknown CA', () => secure.url, /unknown CA/],
    ['another web server', () => webServerUrl(404), /HTTP 404.*address/],
    ['a web server that accepts every request', () => webServerUrl(200), /HTTP 200.*address/],
    ['a closed port', () => silentUrl, /running/],
  ])('suggests a fix for %s', async (_name, url, words) => {
    await expect(call(url())).rejects.toMatchObject({ name: 'CairnError', message: expect.stringMatching(words) });
  });
});
