// Uploads through a tier: each blob crosses the link once, at the pace of the link, also if the tier's disk is full.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { CairnError, errorCode } from '../../src/base/errors.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { TemporaryFiles } from '../../src/store/cas/files/temporary-files.js';
import { SpaceRefusals } from '../../src/tier/space-refusals.js';
import { TierWrites } from '../../src/tier/tier-writes.js';
import { sha256Of } from '../support/build-caches/bazel-results.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { startTiers, type TestServer } from '../support/servers/tiers.js';
import { openTier } from './open-tier-store.js';

afterEach(() => void vi.restoreAllMocks());

const size = 1_000_000;
const casPath = (bytes: Uint8Array) => `/cache/web/cas/${sha256Of(bytes)}`;
const has = async (server: TestServer, path: string, bytes: Buffer) =>
  bytes.equals(Buffer.from(await (await server.request(path)).arrayBuffer()));

/** Begins uploads in order, and sends half of each body. Resolves when the tier is writing all of them. */
async function beginUploads({ url }: TestServer, path: string, bodies: readonly Buffer[]) {
  const writes = vi.spyOn(TierWrites.prototype, 'write');
  writes.mockClear();
  const uploads = [];
  for (const body of bodies) {
    const upload = request(url + path, { method: 'PUT', headers: { 'content-length': body.length } });
    upload.on('error', () => {}).write(body.subarray(0, size / 2));
    const status = once(upload, 'response').then(([response]) => response.resume().statusCode as number);
    status.catch(() => {});
    uploads.push({
      abort: () => upload.destroy(),
      end() {
        upload.end(body.subarray(size / 2));
        return status;
      },
    });
    await expect.poll(() => writes.mock.calls.length, { interval: 5 }).toBe(uploads.length);
  }
  return uploads;
}

async function start(leaderPatienceMilliseconds = 3_600_000) {
  lowerLimits(tierLimits, { leaderPatienceMilliseconds });
  return startTiers({ central: { workers: 0 } });
}

it.each([
  ['a SHA-256', casPath],
  ['a BLAKE3 hash', (bytes: Uint8Array) => `/blobs/${hashHex(digestBlob(bytes).hash)}`],
  ['a key', () => '/cache/web/key'],
])('sends concurrent uploads under %s once', async (_, pathOf) => {
  const { central, tier, link } = await start();
  const bytes = randomBytes(size);
  const uploads = await beginUploads(tier, pathOf(bytes), [bytes, bytes, bytes, bytes]);
  for (const status of await Promise.all(uploads.map(({ end }) => end()))) expect(status).toBeLessThan(300);
  expect(await has(central, pathOf(bytes), bytes)).toBe(true);
  expect(link.bytesToServer).toBeLessThan(1.2 * size);
});

it('refuses a follower with wrong bytes, and a second value for Nx', async () => {
  const { tier } = await start();
  const bytes = randomBytes(size);
  const blobs = await beginUploads(tier, casPath(bytes), [bytes, randomBytes(size)]);
  expect(await Promise.all(blobs.map(({ end }) => end()))).toEqual([200, 400]);
  vi.restoreAllMocks();
  const values = await beginUploads(tier, '/v1/cache/key', [bytes, bytes]);
  expect(await Promise.all(values.map(({ end }) => end()))).toEqual([200, 409]);
});

it('lets one follower take over if the leader fails', async () => {
  const { central, tier, link } = await start();
  const bytes = randomBytes(size);
  const [leader, ...followers] = await beginUploads(tier, casPath(bytes), [bytes, bytes, bytes, bytes]);
  leader!.abort();
  expect(await Promise.all(followers.map(({ end }) => end()))).toEqual([200, 200, 200]);
  expect(await has(central, casPath(bytes), bytes)).toBe(true);
  expect(link.bytesToServer).toBeLessThan(1.7 * size);
});

it('waits for no leader whose own client stalls', async () => {
  const { central, tier } = await start(100);
  const bytes = randomBytes(size);
  const [leader, follower] = await beginUploads(tier, casPath(bytes), [bytes, bytes]);
  expect(await follower!.end()).toBe(200);
  expect(await has(central, casPath(bytes), bytes)).toBe(true);
  expect(await leader!.end()).toBe(200);
});

it('stores another value of a key without waiting for the first, also if only its end differs', async () => {
  const { central, tier } = await start();
  const [path, first, other] = ['/cache/web/key', randomBytes(size), randomBytes(size)];
  const edited = Buffer.concat([first.subarray(0, size - 1), Buffer.of(first.at(-1)! ^ 1)]);
  const uploads = await beginUploads(tier, path, [first, other, edited]);
  for (const [index, bytes] of [[1, other] as const, [0, first] as const, [2, edited] as const]) {
    expect(await uploads[index]!.end()).toBe(200);
    expect(await has(central, path, bytes)).toBe(true);
  }
});

it('sends the blobs of concurrent and of late batches once, and checks the bytes of each', async () => {
  const { central, tier, link } = await start();
  const blobs = Array.from({ length: 20 }, () => randomBytes(size / 20)).map((bytes) => ({
    bytes,
    digest: digestBlob(bytes),
  }));
  const wrong = { digest: blobs[0]!.digest, bytes: randomBytes(size / 20) };
  const client = tier.client();
  const outcomes = await Promise.all([blobs, blobs, blobs, [wrong]].map((batch) => client.putSmall(batch)));
  outcomes.push(await client.putSmall(blobs), await client.putSmall([wrong]));
  expect(outcomes.flat().filter((outcome) => outcome instanceof CairnError)).toMatchObject([
    { code: 'digest_mismatch' },
    { code: 'digest_mismatch' },
  ]);
  expect(await central.client().missing(blobs.map(({ digest }) => digest))).toEqual([]);
  expect(link.bytesToServer).toBeLessThan(1.2 * size);
  await central.client().delete([blobs[0]!.digest]);
  expect(await client.putSmall(blobs.slice(0, 2))).toEqual([false, true]);
});

it('reads a body only as far as the link has taken it', async () => {
  const { store, close } = await openTier();
  onTestFinished(close);
  const { uploadValue } = TierClient.prototype;
  const [paused, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  vi.spyOn(TierClient.prototype, 'uploadValue').mockImplementation(function (
    this: TierClient,
    name,
    bytes,
    all,
    signal,
  ) {
    async function* pausing() {
      for await (const piece of all) {
        yield piece;
        paused.resolve();
        await released.promise;
      }
    }
    return uploadValue.call(this, name, bytes, pausing(), signal);
  });
  let piecesCount = 0;
  async function* body() {
    while (piecesCount++ < 20) yield randomBytes(1000);
  }
  const writing = store.write(body(), { name: { key: { namespace: 'http/web', key: 'key' } } });
  await paused.promise;
  // A round trip, in which the tier could read on.
  await store.usage();
  expect(piecesCount).toBe(1);
  released.resolve();
  expect((await writing).digest.size).toBe(20_000);
});

it('passes uploads on while its own disk is full, and does not blame the upstream', async () => {
  const { central, tier } = await start();
  const { create } = TemporaryFiles.prototype;
  vi.spyOn(TemporaryFiles.prototype, 'create').mockImplementation(function (this: TemporaryFiles, ...args) {
    const isTier = Object.values(this).some((value) => typeof value === 'string' && value.startsWith(tier.data));
    return isTier ? Promise.reject(new CairnError('no_space', 'the disk is full')) : create.apply(this, args);
  });
  const refusals = vi.spyOn(SpaceRefusals.prototype, 'recordFailure');
  const bytes = randomBytes(size);
  const uploads = await beginUploads(tier, casPath(bytes), [bytes, bytes]);
  uploads[0]!.abort();
  expect(await uploads[1]!.end()).toBe(200);
  await tier.put('/cache/web/key', bytes);
  expect([await has(central, casPath(bytes), bytes), await has(central, '/cache/web/key', bytes)]).toEqual([
    true,
    true,
  ]);
  const other = Buffer.concat([bytes.subarray(0, -1), Buffer.of(~bytes.at(-1)!)]);
  const values = await beginUploads(tier, '/cache/web/contested', [bytes, other]);
  expect(await Promise.all(values.map((value) => value.end()))).toEqual([200, 200]);
  // The upstream needs the digest before the bytes.
  const unnamed = await tier.request('/blobs', { method: 'POST', body: randomBytes(size) });
  expect([unnamed.status, await unnamed.text()]).toEqual([507, expect.stringContaining('the disk of this tier')]);
  expect(refusals.mock.calls.map(([, error]) => errorCode(error))).not.toContain('no_space');
});
