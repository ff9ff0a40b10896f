import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { openSlice } from '../../support/content/slices.js';
import { ask, type HttpVersion, type TestRequest } from '../../support/protocols/http-client.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';

const blob = seededRandom(1).bytes(200_000);
const { hash } = digestBlob(blob);
const store = new WatchedStore();
let served: Served;

beforeAll(async () => {
  await store.write(blob);
  served = await serve(store);
});
afterAll(() => served.server.close());

describe.each<HttpVersion>(['h1', 'h2'])('slices over %s', (version) => {
  const get = ({ headers, ...asked }: TestRequest = {}, at = hashHex(hash)) =>
    ask(version, `${served.url}/blobs/${at}`, {
      headers: { accept: 'application/vnd.cairn.slice', ...headers },
      ...asked,
    });

  it.each([
    { range: undefined, start: 0, end: undefined },
    { range: 'bytes=5-', start: 5, end: undefined },
    { range: 'bytes=20000-150000', start: 20_000, end: 150_001 },
    { range: 'bytes=-7', start: 199_993, end: undefined },
    { range: 'bytes=200000-', start: 200_000, end: undefined },
    { range: 'bytes=199999-999999', start: 199_999, end: undefined },
  ])('proves $range', async ({ range, start, end }) => {
    const headers = range === undefined ? {} : { range };
    const { status, headers: responded, body } = await get({ headers });
    expect(status).toBe(200);
    expect(responded).toMatchObject({
      'content-type': 'application/vnd.cairn.slice',
      'content-length': `${body.length}`,
      'cache-control': 'no-store',
      vary: 'accept, origin',
    });
    const { proven, failure } = openSlice([body], hash, { start, end });
    expect(failure).toBeUndefined();
    expect(Buffer.compare(proven, blob.subarray(start, end))).toBe(0);
    const head = await get({ method: 'HEAD', headers });
    expect([head.body.length, head.headers['content-length']]).toEqual([0, `${body.length}`]);
    expect(store.openHandles).toBe(0);
  });

  it('refuses what it cannot prove', async () => {
    expect((await get({ headers: { range: 'bytes=0-1,5-9' } })).status).toBe(416);
    expect((await get({}, '0'.repeat(64))).status).toBe(404);
    expect((await get({}, 'xyz')).status).toBe(400);
    expect(store.openHandles).toBe(0);
  });
});

it('responds to damage with an error, not a slice', async () => {
  store.beforeRead = () => Promise.reject(new Error('disk on fire'));
  const headers = { accept: 'application/vnd.cairn.slice' };
  expect((await ask('h1', `${served.url}/blobs/${hashHex(hash)}`, { headers })).status).toBe(500);
  store.beforeRead = () => {};
  expect(store.openHandles).toBe(0);
});

it('releases the blob when the client disconnects', async () => {
  const large = seededRandom(2).bytes(20_000_000);
  const { digest } = await store.write(large);
  const leaving = new AbortController();
  const headers = { accept: 'application/vnd.cairn.slice' };
  const response = await fetch(`${served.url}/blobs/${hashHex(digest.hash)}`, { headers, signal: leaving.signal });
  await response.body!.getReader().read();
  expect(store.openHandles).toBeGreaterThan(0);
  leaving.abort();
  await expect.poll(() => store.openHandles).toBe(0);
  expect(store.misuses).toBe(0);
});
