// The start page of a server with accounts and no web UI, requested without credentials.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { version } from '../../../src/server/version.js';
import { ask } from '../../support/protocols/http-client.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

/** A browser's Accept header. */
const accept = 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8';
let served: Served;

beforeAll(async () => {
  served = await serve(new WatchedStore(), { ui: false });
  const client = connect(served.url);
  await (await client.accounts()).addAccount({ name: 'bob', roles: ['admin'], password: 'correct horse' });
  client.close();
});
afterAll(() => served.server.close());

describe('the start page', () => {
  it('describes the server, and its links need no credentials', async () => {
    expect((await ask('h1', `${served.url}/metrics`)).status).toBe(401);
    const { status, headers, body } = await ask('h1', `${served.url}/`, { headers: { accept } });
    expect(status).toBe(200);
    expect(headers['content-type']).toBe('text/html; charset=utf-8');
    expect(headers['content-security-policy']).toMatch(/^default-src 'none'; style-src 'sha256-[^']+'; /);
    expect(`${body}`).toContain(`Cairn <small>${version}</small>`);
    expect(`${body}`).not.toContain('<script');
    const links = [...`${body}`.matchAll(/href="([^"]*)"/g)].map(([, link]) => link!);
    expect(links.length).toBeGreaterThan(3);
    for (const link of links) {
      const response = await ask('h1', new URL(link, served.url).href);
      expect([link, response.status, response.body.length > 0]).toEqual([link, 200, true]);
    }
  });

  it.each([
    { name: 'curl', method: 'GET', accept: '*/*' },
    { name: 'a program', method: 'GET', accept: 'application/json' },
    { name: 'a client that refuses HTML', method: 'GET', accept: 'text/html; q=0, */*' },
    { name: 'a POST', method: 'POST', accept: '*/*' },
  ])('is not served for $name', async ({ method, accept }) => {
    const { status, body } = await ask('h1', `${served.url}/`, { method, headers: { accept } });
    expect([status, JSON.parse(`${body}`).code]).toEqual([404, 'not_found']);
  });
});
