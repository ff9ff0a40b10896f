import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { errorCode } from '../../../../src/base/errors.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { endOfSession } from '../../../../src/store/bucket/log/heartbeat.js';
import { convertToChunks, noPause, readBytes } from '../../../support/bucket/bucket-chunks.js';
import { BucketNodes } from '../../../support/bucket/bucket-nodes.js';
import { bucketWorker } from '../../../support/bucket/bucket-worker.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

const small = Buffer.from(seededRandom(1).bytes(1000));
const large = Buffer.from(seededRandom(2).bytes(3 << 20));
const hashOf = (bytes: Uint8Array) => digestBlob(bytes).hash;
const largeObjects = () => [...nodes.objects.keys()].filter((name) => name.startsWith('large/'));
let nodes: BucketNodes;

beforeEach(async () => {
  nodes = await BucketNodes.open();
});
afterEach(() => nodes.close());

async function start(cacheBytesMax = 64 << 20) {
  const objects = new MemoryObjectStore(nodes.objects);
  const main = await nodes.start({ objects, cacheBytesMax, maintenanceIntervalMilliseconds: 3_600_000 });
  const share = main.share();
  return { objects, main, share, worker: await bucketWorker(share) };
}

it('shares one cache with the main thread and the other workers', async () => {
  const { objects, main, worker } = await start();
  for (const blob of [small, large]) await worker.write(blob);
  await readBytes(worker, hashOf(large));
  const get = vi.spyOn(objects, 'get');
  for (const store of [main, await bucketWorker(main.share())]) {
    for (const blob of [small, large]) expect((await readBytes(store, hashOf(blob)))?.equals(blob)).toBe(true);
  }
  expect(get.mock.calls.filter(([name]) => /^(log|large)\//.test(name))).toEqual([]);
});

it('reads a small blob with one call', async () => {
  const { main } = await start();
  const share = main.share();
  const lend = vi.spyOn(share.bucket, 'lend');
  await main.write(small);
  expect(await readBytes(await bucketWorker(share), hashOf(small))).toEqual(small);
  expect(lend).not.toHaveBeenCalled();
});

it('reads compressed and chunked blobs without a cache, and returns the prefetch memory', async () => {
  const { main, share, worker } = await start(0);
  const text = Buffer.from(large.toString('base64'));
  for (const blob of [text, large]) await worker.write(blob);
  await main.encodings.compress(hashOf(text), noPause);
  await convertToChunks(main, large);
  for (const blob of [text, large]) expect((await readBytes(worker, hashOf(blob)))?.equals(blob)).toBe(true);
  await expect.poll(() => share.deps.cache.prefetchedBytes[0]).toBe(0);
});

it.each(['closes it', 'dies'])('keeps a deleted blob readable until the worker %s', async (ending) => {
  const { main, share, worker } = await start();
  await worker.write(large);
  const handle = (await worker.open(hashOf(large)))!;
  await main.delete([hashOf(large)]);
  await main.runMaintenance();
  handle.willRead?.({ start: 0, end: large.length });
  expect([...(await handle.read({ start: 0, end: 9 }))]).toEqual([...large.subarray(0, 9)]);
  await (ending === 'dies' ? share.end() : handle.close());
  await expect.poll(() => main.runMaintenance().then(largeObjects)).toEqual([]);
  await expect.poll(() => share.deps.cache.prefetchedBytes[0]).toBe(0);
});

it('leaves nothing behind if the worker dies during an open and an upload', async () => {
  const { main, share, worker } = await start();
  await main.write(large);
  const [spooled, died] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  async function* stalled() {
    yield large;
    spooled.resolve();
    await died.promise;
  }
  const writing = worker.write(stalled()).catch(errorCode);
  await spooled.promise;
  await Promise.all([worker.open(hashOf(large)), share.end()]);
  const files = await readdir(join(share.deps.directory, 'temp'));
  died.resolve();
  expect([files, await writing]).toEqual([[], 'storage']);
  await main.delete([hashOf(large)]);
  await expect.poll(() => main.runMaintenance().then(largeObjects)).toEqual([]);
});

it.each([
  { name: 'a small blob', blob: small, offset: 0 },
  { name: 'the head of a record', blob: small, offset: -10 },
  { name: 'a large blob', blob: large, offset: 2 << 20 },
])('reports damage in $name, which a write repairs', async ({ blob, offset }) => {
  const { main, worker } = await start(0);
  await worker.write(blob);
  for (const bytes of nodes.objects.values()) {
    const at = Buffer.from(bytes).indexOf(blob.subarray(0, 100));
    if (at >= 0) bytes[at + offset]! ^= 1;
  }
  expect(await readBytes(worker, hashOf(blob)).catch(errorCode)).toBe('corrupt');
  expect([main.damagedCount, await worker.stat([hashOf(blob)])]).toEqual([1, [undefined]]);
  await worker.write(blob);
  expect((await readBytes(worker, hashOf(blob)))?.equals(blob)).toBe(true);
});

it.each([
  { name: 'overwritten', harm: (path: string) => writeFile(path, new Uint8Array(8 << 20)) },
  { name: 'truncated', harm: (path: string) => writeFile(path, '') },
  { name: 'removed', harm: (path: string) => rm(path) },
])('fetches blobs again if the cache file is $name', async ({ harm }) => {
  const { main, share } = await start();
  for (const blob of [small, large]) await readBytes(main, (await main.write(blob)).digest.hash);
  await harm(share.deps.cache.path);
  const worker = await bucketWorker(main.share());
  for (const blob of [small, large]) expect((await readBytes(worker, hashOf(blob)))?.equals(blob)).toBe(true);
  expect(main.damagedCount).toBe(0);
});

it('continues in the next session', async () => {
  const { main, worker } = await start();
  await worker.write(small);
  const session = main.encodings.writer;
  await nodes.kv.txn({ success: endOfSession(session) });
  await expect.poll(() => main.encodings.writer).not.toBe(session);
  await worker.write(large);
  expect(await worker.stat([small, large].map(hashOf))).toEqual([{ size: small.length }, { size: large.length }]);
});

it('reads, writes and awaits key records', async () => {
  const { keyRecords } = (await start()).worker;
  const key = (number: number) => hashOf(Uint8Array.of(number));
  const written = keyRecords.written(key(1), new AbortController().signal);
  await keyRecords.write([{ key: key(1), bytes: Uint8Array.of(1, 2) }]);
  await written;
  await keyRecords.keep([1, 3].map((number) => ({ key: key(number), bytes: Uint8Array.of(3) })));
  expect((await keyRecords.read([1, 2, 3].map(key))).map((bytes) => bytes && [...bytes])).toEqual([
    [1, 2],
    undefined,
    [3],
  ]);
});
