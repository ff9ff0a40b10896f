import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ask, type HttpVersion } from '../../support/protocols/http-client.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

const page = 'https://app.example';
const other = 'https://other.example';
const empty = '/blobs/af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262';
const rpc = '/zako.v1.transport.Transport/Download';

let servers: Record<'none' | 'listed' | 'everyone', Served>;

beforeAll(async () => {
  // Not on loopback, so that the origin check does not interfere with CORS.
  const settings = { listen: [{ protocol: 'all' as const, host: '0.0.0.0', port: 0 }], insecure: true };
  servers = {
    none: await serve(new WatchedStore(), settings),
    listed: await serve(new WatchedStore(), { ...settings, corsOrigins: [page] }),
    everyone: await serve(new WatchedStore(), { ...settings, corsOrigins: ['*'] }),
  };
});
afterAll(() => Promise.all(Object.values(servers).map(({ server }) => server.close())));

const tus = '/api/v1/tus';
/** The response headers that tus clients read (tus 1.0, "Headers"). */
const tusResponse = [
  'tus-resumable',
  'tus-version',
  'tus-extension',
  'upload-offset',
  'upload-length',
  'upload-expires',
];

const requested = 'authorization,baggage,cache-control,range,sentry-trace,traceparent';
const preflight = { 'access-control-request-method': 'PUT', 'access-control-request-headers': requested };

describe.each<HttpVersion>(['h1', 'h2'])('preflights over %s', (version) => {
  it.each([
    { server: 'none', origin: page, want: undefined },
    { server: 'listed', origin: page, want: page },
    { server: 'listed', origin: other, want: undefined },
    { server: 'everyone', origin: other, want: '*' },
  ] as const)('$server: $origin', async ({ server, origin, want }) => {
    for (const path of [empty, '/blobs', '/healthz', rpc, '/api/v1/files', tus, `${tus}/u_1`, '/anything']) {
      const { status, headers } = await ask(version, url(server) + path, {
        method: 'OPTIONS',
        headers: { origin, ...preflight },
      });
      expect(headers['access-control-allow-origin']).toBe(want);
      expect('access-control-allow-headers' in headers).toBe(want !== undefined);
      if (want === undefined) continue;
      expect(status).toBe(204);
      expect(words(headers['access-control-allow-methods'])).toEqual(
        expect.arrayContaining(['get', 'head', 'put', 'post', 'patch', 'delete']),
      );
      expect(headers['access-control-allow-headers']).toBe(requested);
    }
  });
});

describe.each<HttpVersion>(['h1', 'h2'])('responses over %s', (version) => {
  it.each([
    { server: 'none', origin: page, want: undefined, vary: undefined },
    { server: 'listed', origin: page, want: page, vary: 'Origin' },
    { server: 'listed', origin: other, want: undefined, vary: 'Origin' },
    { server: 'listed', origin: undefined, want: undefined, vary: 'Origin' },
    { server: 'everyone', origin: other, want: '*', vary: undefined },
    { server: 'everyone', origin: undefined, want: '*', vary: undefined },
  ] as const)('$server: $origin', async ({ server, origin, want, vary }) => {
    for (const path of [empty, '/blobs/xyz', '/api/v1/files', '/api/v1/files/f_1', `${tus}/u_1`, '/none']) {
      const { headers } = await ask(version, url(server) + path, { headers: origin === undefined ? {} : { origin } });
      // Blob responses vary by Accept.
      const expected = path === empty ? 'accept, origin' : vary;
      expect([headers['access-control-allow-origin'], headers.vary]).toEqual([want, expected]);
      if (want === undefined) continue;
      expect(words(headers['access-control-expose-headers'])).toEqual(
        expect.arrayContaining([
          ...['grpc-status', 'grpc-message', 'grpc-status-details-bin'],
          ...['etag', 'content-range', 'accept-ranges', 'location', 'content-disposition', 'x-file-id'],
          ...['cairn-kept-until', 'cairn-unfinished-uploads', ...tusResponse],
        ]),
      );
    }
  });

  it('RPCs get the same headers', async () => {
    const { status, headers } = await ask(version, `${url('listed')}/cairn.v1.BlobService/Stat`, {
      method: 'POST',
      headers: { origin: page, 'content-type': 'application/json' },
      body: Buffer.from('{}'),
    });
    expect(status).toBeLessThan(500);
    expect(headers['access-control-allow-origin']).toBe(page);
    expect(words(headers['access-control-expose-headers'])).toContain('grpc-status');
  });
});

function url(name: keyof typeof servers): string {
  return `http://127.0.0.1:${new URL(servers[name].url).port}`;
}

function words(list: string | undefined): string[] {
  return (list ?? '').toLowerCase().split(/,\s*/);
}
