// The routes of the web UI, with stand-ins for the built files.

import { gunzipSync, gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { Exchange } from '../../../src/api/http/exchange.js';
import { Router } from '../../../src/api/http/router.js';
import { webUiRoutes } from '../../../src/api/http/web-ui.js';

const script = Buffer.from('export {};\n'.repeat(100));
const files: Readonly<Record<string, Uint8Array>> = {
  'a-1.js': script,
  'a-1.js.gz': gzipSync(script),
  'b.css': script,
};
const routes = webUiRoutes({ document: Buffer.from('<!doctype html>'), readFile: async (name) => files[name] });
const router = new Router(routes);

const ask = async (path: string, headers: Readonly<Record<string, string>> = {}) => {
  const exchange = { header: (name: string) => headers[name] } as unknown as Exchange;
  const { handle } = router.find('GET', path, headers.accept);
  return (await handle(exchange)) as { headers: Record<string, string>; body: Uint8Array };
};

describe('the web UI', () => {
  it("allows only this server's scripts, and is not cached", async () => {
    const { headers } = await ask('/', { accept: 'text/html' });
    expect(headers['content-security-policy']).toContain("default-src 'none'; script-src 'self' 'wasm-unsafe-eval';");
    expect(headers['content-security-policy']).not.toContain('unsafe-inline');
    expect(headers['cache-control']).toBe('no-store');
    await expect(ask('/', { accept: '*/*' })).rejects.toMatchObject({ code: 'not_found' });
  });

  it.each([
    { accepted: undefined, encoding: undefined },
    { accepted: 'br, gzip', encoding: 'gzip' },
    { accepted: 'gzip;q=0, identity', encoding: undefined },
  ])('serves immutable assets, compressed for $accepted', async ({ accepted, encoding }) => {
    const { headers, body } = await ask('/ui/a-1.js', accepted === undefined ? {} : { 'accept-encoding': accepted });
    expect(headers).toMatchObject({ 'content-type': 'text/javascript; charset=utf-8', vary: 'accept-encoding' });
    expect(headers['cache-control']).toContain('immutable');
    expect(headers['content-encoding']).toBe(encoding);
    expect((encoding === undefined ? Buffer.from(body) : gunzipSync(body)).equals(script)).toBe(true);
  });

  it('has no other files', async () => {
    expect((await ask('/ui/b.css', { 'accept-encoding': 'gzip' })).headers['content-encoding']).toBeUndefined();
    await expect(ask('/ui/c.js')).rejects.toMatchObject({ code: 'not_found' });
  });
});
