import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { flipInLog } from '../../../support/disk/damage-blobs.js';
import { expectUnreadable, rightBytes, scrubWhole, storeWrongBlob } from '../../../support/disk/wrong-blob.js';
import { ask } from '../../../support/protocols/http-client.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { startTestServer, testDirectory } from '../../../support/servers/tiers.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn } from '../../../support/stores/local-store.js';

it.each(['disk', 'bucket'])('serves no part of a blob with a wrong manifest on a %s, until an upload', async (kind) => {
  const [data, objects] = [await testDirectory(), new Map<string, Uint8Array>()];
  const bucket = () => ({ url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) });
  const start = (workers: number) =>
    startTestServer({ data, workers, durability: 'disk', ...(kind === 'bucket' && { bucket: bucket() }) });
  const first = await start(0);
  await storeWrongBlob(first.client());
  await scrubWhole(first.client());
  await expectUnreadable(first.url, first.client());
  await first.server.close();

  const second = await start(1);
  const client = second.client();
  await expectUnreadable(second.url, client);
  const listed: unknown[] = [];
  for await (const { damaged } of (await client.scrub()).damaged()) listed.push(damaged);
  expect(listed).toEqual([[]]);
  const file = join(await testDirectory(), 'file');
  await writeFile(file, rightBytes);
  const { digest } = await client.putFile(file, { like: digestBlob(rightBytes) });
  expect(Buffer.compare(await client.bytes(digest), rightBytes)).toBe(0);
});

it.each([500, 100_000])('serves no part of %i bytes that were wrong before they got their checksums', async (size) => {
  const store = await openStoreIn(await testDirectory());
  onTestFinished(() => store.close());
  const [digest, bytes] = [digestBlob(new Uint8Array(size)), seededRandom(1).bytes(size)];
  await store.writeMany([{ digest, bytes }], { areVerified: true, packs: true });
  expect(await store.verify(digest.hash, () => {})).toBe('damaged');
  await expect(store.open(digest.hash)).rejects.toMatchObject({ code: 'corrupt' });
  const memory = new Uint8Array(size);
  expect(store.readNow(digest.hash, memory)).toBeUndefined();
  expect(store.readRangeNow(digest, { start: 0, end: 9 }, memory)).toBeUndefined();
});

it('hashes a marked blob above the limit while it is read', async () => {
  lowerLimits(storeLimits, { recheckedBlobBytesMax: 1000 });
  const store = await openStoreIn(await testDirectory());
  onTestFinished(() => store.close());
  const [digest, bytes] = [digestBlob(new Uint8Array(100_000)), seededRandom(1).bytes(100_000)];
  await store.writeMany([{ digest, bytes }], { areVerified: true, packs: true });
  expect(await store.verify(digest.hash, () => {})).toBe('damaged');
  const handle = (await store.open(digest.hash))!;
  const reads = [0, 50_000].map((start) => handle.read({ start, end: start + 50_000 }));
  expect(await Promise.allSettled(reads).finally(() => handle.close())).toMatchObject([
    { status: 'fulfilled' },
    { reason: { code: 'corrupt' } },
  ]);
  await expect(store.open(digest.hash)).rejects.toMatchObject({ code: 'corrupt' });
});

it.each(['disk', 'bucket'])('opens a chunked blob above the limit unread on a %s, and cuts it off', async (kind) => {
  lowerLimits(storeLimits, { recheckedBlobBytesMax: 1000 });
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore() };
  const server = await startTestServer({ workers: 0, durability: 'disk', ...(kind === 'bucket' && { bucket }) });
  await storeWrongBlob(server.client());
  await scrubWhole(server.client());
  const path = `/blobs/${hashHex(digestBlob(rightBytes).hash)}`;
  const range = { headers: { range: 'bytes=0-9' } };
  expect(await server.status(path, range)).toBe(206);
  const headers = { 'accept-encoding': kind === 'disk' ? 'identity' : 'zstd' };
  // `fetch` would stop reading after the first zstd frame.
  await expect(ask('h1', server.url + path, { headers })).rejects.toThrow();
  expect(await server.status(path, range)).toBeGreaterThanOrEqual(400);
});

it('serves the other ranges of a blob that has lost a chunk', async () => {
  const server = await startTestServer({ durability: 'disk' });
  const client = server.client();
  const { digest } = await client.put(rightBytes);
  for await (const _ of (await client.retention()).collect({ saveSpace: true }));
  await flipInLog(server.data, rightBytes.subarray(-64));
  await scrubWhole(client);
  const path = `/blobs/${hashHex(digest.hash)}`;
  expect(await server.status(path, { method: 'HEAD' })).toBe(404);
  for (const range of ['bytes=0-9', 'bytes=10-19']) expect(await server.status(path, { headers: { range } })).toBe(206);
});
