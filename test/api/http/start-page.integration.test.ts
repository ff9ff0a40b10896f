// The server's address in a browser, where there are accounts, by somebody who has none, and no page to use it with.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { version } from '../../../src/server/version.js';
import { ask } from '../../support/http-client.js';
import { type Served, serve, WatchedStore } from '../../support/served.js';

/** As browsers send it. */
const accept = 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8';
let served: Served;

beforeAll(async () => {
  served = await serve(new WatchedStore(), { ui: false });
  const client = connect(served.url);
  await (await client.accounts()).addAccount({ name: 'bob', roles: ['admin'], password: 'correct horse' });
  client.close();
});
afterAll(() => served.server.close());

describe('the page', () => {
  it('says what this is, and leads on without credentials', async () => {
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
      const answer = await ask('h1', new URL(link, served.url).href);
      expect([link, answer.status, answer.body.length > 0]).toEqual([link, 200, true]);
    }
  });

  it.each([
    { name: 'curl', method: 'GET', accept: '*/*' },
    { name: 'a program', method: 'GET', accept: 'application/json' },
    { name: 'who refuses it', method: 'GET', accept: 'text/html; q=0, */*' },
    { name: 'a sender', method: 'POST', accept: '*/*' },
  ])('is not there for $name', async ({ method, accept }) => {
    const { status, body } = await ask('h1', `${served.url}/`, { method, headers: { accept } });
    expect([status, JSON.parse(`${body}`).code]).toEqual([404, 'not_found']);
  });
});
