import { afterAll, beforeAll, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/connect.js';
import { type Served, serve, WatchedStore } from '../../support/served.js';

const store = new WatchedStore();
let served: Served;
let path: string;
let token: string;

beforeAll(async () => {
  served = await serve(store);
  const { digest } = await store.write(Buffer.from('a film'));
  path = `/blobs/${hashHex(digest.hash)}`;
  const [anybody, ann] = [connect(served.url), connect(served.url, { user: 'ann', password: 'correct horse' })];
  await (await anybody.accounts()).addAccount({ name: 'ann', roles: ['admin'], password: 'correct horse' });
  ({ token } = await (await ann.accounts()).createToken({ label: 'page', seconds: 60 }));
  for (const client of [anybody, ann]) client.close();
});
afterAll(() => served.server.close());

const save = (fields: Readonly<Record<string, string>>) =>
  fetch(`${served.url}/save`, { method: 'POST', body: new URLSearchParams(fields) });

it('answers a form with what it names, to be saved', async () => {
  const answer = await save({ path, token, name: 'Film über Bohnen.webm' });
  expect([answer.status, await answer.text()]).toEqual([200, 'a film']);
  expect(answer.headers.get('content-disposition')).toContain("filename*=UTF-8''Film%20%C3%BCber%20Bohnen.webm");
});

it.each([
  ['without a good token', () => ({ path, token: 'none', name: 'a' }), 401],
  ['for nothing', () => ({ path: '/none', token, name: 'a' }), 404],
  ['that is too long', () => ({ path, token, name: 'a'.repeat(100_000) }), 413],
])('refuses a form %s', async (_, fields, status) => {
  const answer = await save(fields());
  expect([answer.status, answer.headers.get('content-disposition')]).toEqual([status, null]);
});
