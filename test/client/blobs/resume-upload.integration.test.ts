import { createHash } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { connect } from '../../../src/client/client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { cutUploads, mib, slackBytes, stepBytes } from '../../support/network/cut-uploads.js';
import { directoryWithAccounts, startTestServer, startTiers, type TestServer } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const content = Buffer.from(seededRandom(1).bytes(7 * mib));
const digest = digestBlob(content);
const path = `/blobs/${hashHex(digest.hash)}`;

function clientOf(urls: string | string[]) {
  const client = connect(urls, { compression: 'never' });
  onTestFinished(() => client.close());
  return client;
}

/** Leaves an interrupted upload with these bytes. */
async function abandon(server: TestServer, bytes: Uint8Array, token?: string): Promise<void> {
  await expect(server.client(token).put(bytes, { expect: digest })).rejects.toMatchObject({ code: 'digest_mismatch' });
}

const putFrom = (server: TestServer, start: number, token = '') =>
  server.status(path, {
    method: 'PUT',
    token,
    body: content.subarray(start),
    headers: { 'cairn-resume-offset': `${start}` },
  });

it.each([
  { name: 'the general handler', start: () => startTestServer({ fastPath: false }) },
  { name: 'a tier', start: async () => (await startTiers()).tier },
  {
    name: 'a bucket',
    start: () => startTestServer({ bucket: { url: 's3://test', cacheBytesMax: 0, objects: new MemoryObjectStore() } }),
  },
])('resumes a cut upload to $name', async ({ start }) => {
  const server = await start();
  const { proxy, cut } = await cutUploads(server.url, content);
  let reported = 0;
  await Promise.all([clientOf(proxy.url).put(content, { onSent: (bytes) => (reported += bytes) }), cut(2)]);
  expect(proxy.bytesToServer).toBeLessThan(content.length + 3 * slackBytes);
  expect(reported).toBe(content.length);
  expect(await server.status(path, { method: 'HEAD' })).toBe(200);
});

it('reports an interruption, and no advice about TLS, if the server stays away', async () => {
  const { proxy, offset } = await cutUploads((await startTestServer({})).url, content);
  const failure = clientOf(proxy.url).put(content).catch(String);
  await expect.poll(offset).toBeGreaterThanOrEqual(stepBytes);
  proxy.refuses = true;
  proxy.cutAll();
  expect(await failure).toMatch(/the upload was interrupted: .*; try again$/);
});

it('resumes a cut delta upload', async () => {
  const server = await startTestServer({});
  const { digest: like } = await server.client().put(content.subarray(5 * mib));
  const { proxy, cut } = await cutUploads(server.url, content);
  // The messages of a delta end anywhere, and the server loses one that is incomplete.
  proxy.stallAfterBytesToServer += mib;
  await Promise.all([clientOf(proxy.url).put(content, { like }), cut(1)]);
  expect(proxy.bytesToServer).toBeLessThan(6 * mib + 2 * slackBytes);
});

it('waits for the server in a delta upload, as in a whole one', async () => {
  const server = await startTestServer({});
  const { digest: like } = await server.client().put(content.subarray(5 * mib));
  const { proxy, offset } = await cutUploads(server.url, content);
  proxy.stallAfterBytesToServer += mib;
  const client = connect(proxy.url, { compression: 'never', retryCount: 1000, retryIntervalMilliseconds: 0.01 });
  onTestFinished(() => client.close());
  let reusedBytes = 0;
  const putting = client.put(content, { like, onReused: (bytes) => (reusedBytes += bytes) });
  await expect.poll(offset).toBeGreaterThanOrEqual(stepBytes);
  // Each further attempt is cut before its first message ends.
  Object.assign(proxy, { stallAfterBytesToServer: Number.POSITIVE_INFINITY, cutAfterBytesToServer: slackBytes });
  const { connectionCount } = proxy;
  proxy.cutAll();
  await expect.poll(() => proxy.connectionCount).toBeGreaterThan(connectionCount + 5);
  proxy.cutAfterBytesToServer = Number.POSITIVE_INFINITY;
  await putting;
  expect(reusedBytes).toBeGreaterThan(mib);
});

it("continues an earlier client's upload, and starts again if that had wrong bytes", async () => {
  const server = await startTestServer({});
  const wrong = Buffer.from(content).fill(0, 0, stepBytes);
  await abandon(server, content.subarray(0, stepBytes));
  // This can match the digest only if the client skips its beginning.
  await server.client().put(wrong, { expect: digest });
  expect(await server.status(path, { method: 'DELETE' })).toBe(204);
  await abandon(server, wrong.subarray(0, stepBytes));
  expect(await server.client().put(content)).toMatchObject({ existed: false });
});

it("keeps callers out of each other's uploads", async () => {
  const { data, writer, office, reader } = await directoryWithAccounts();
  const server = await startTestServer({ data });
  const offsetFor = async (token: string) => (await cutUploads(server.url, content, { token })).offset();
  await abandon(server, content.subarray(0, stepBytes), writer);
  expect([await offsetFor(writer), await offsetFor(office)]).toEqual([stepBytes, 0]);
  await expect(offsetFor(reader)).rejects.toThrow(/permission/);
  await abandon(server, new Uint8Array(2 * stepBytes), office);
  expect(await putFrom(server, content.length - 1, writer)).toBe(416);
  expect(await putFrom(server, stepBytes, writer)).toBe(201);
  await expect.poll(() => offsetFor(office)).toBe(content.length);
  expect(await putFrom(server, content.length, office)).toBe(200);
});

it('refuses an offset that is malformed, or beyond any blob', async () => {
  const server = await startTestServer({});
  for (const [offset, status] of Object.entries({ '-1': 400, x: 400, 5: 416, 999999999999999: 413 })) {
    const headers = { 'cairn-resume-offset': offset };
    expect(await server.status(path, { method: 'PUT', body: 'rest', headers })).toBe(status);
  }
});

it('delays neither a cache entry with the same content nor the shutdown of a tier', async () => {
  const { tier } = await startTiers({ tier: { drainMilliseconds: 3_600_000 } });
  await abandon(tier, content.subarray(0, stepBytes));
  await tier.put(`/cache/team/cas/${createHash('sha256').update(content).digest('hex')}`, content);
  expect(await (await cutUploads(tier.url, content)).offset()).toBe(stepBytes);
  await tier.server.close();
});
