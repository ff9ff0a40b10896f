import { afterAll, beforeAll, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/connect.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

const store = new WatchedStore();
let served: Served;
let path: string;
let token: string;

beforeAll(async () => {
  served = await serve(store);
  const { digest } = await store.write(Buffer.from('a film'));
  path = `/blobs/${hashHex(digest.hash)}`;
  const [anonymous, ann] = [connect(served.url), connect(served.url, { user: 'ann', password: 'correct horse' })];
  await (await anonymous.accounts()).addAccount({ name: 'ann', roles: ['admin'], password: 'correct horse' });
  ({ token } = await (await ann.accounts()).createToken({ label: 'page', seconds: 3600 }));
  for (const client of [anonymous, ann]) client.close();
});
afterAll(() => served.server.close());

const save = (fields: Readonly<Record<string, string>>) =>
  fetch(`${served.url}/save`, { method: 'POST', body: new URLSearchParams(fields) });

it('responds to a form with the named content as an attachment', async () => {
  const response = await save({ path, token, name: 'Film über Bohnen.webm' });
  expect([response.status, await response.text()]).toEqual([200, 'a film']);
  expect(response.headers.get('content-disposition')).toContain("filename*=UTF-8''Film%20%C3%BCber%20Bohnen.webm");
});

it.each([
  ['without a valid token', () => ({ path, token: 'none', name: 'a' }), 401],
  ['for an unknown path', () => ({ path: '/none', token, name: 'a' }), 404],
  ['that is too long', () => ({ path, token, name: 'a'.repeat(140_000) }), 413],
])('refuses a form %s', async (_, fields, status) => {
  const response = await save(fields());
  expect([response.status, response.headers.get('content-disposition')]).toEqual([status, null]);
});
