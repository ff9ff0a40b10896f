// What key lookups and scans fetch from the bucket, on nodes without a read cache.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import type { KeyRecord } from '../../../../src/base/store/key-record-store.js';
import { TaskRunner } from '../../../../src/base/tasks/task-runner.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { encodeRecordHead, recordHeadBytes } from '../../../../src/lib/log/record.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { entryBytes, type LogItem, objectChecksum } from '../../../../src/store/bucket/format/log-object.js';
import { recordIn } from '../../../../src/store/bucket/format/record-in.js';
import { levelKeyBlocksHome } from '../../../../src/store/bucket/keys/key-blocks.js';
import { bucketPackObjectsCountMin } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import type { BucketStoreOptions } from '../../../../src/store/bucket/open-bucket-store.js';
import { blobRecordBytes, encodeKeyRecord } from '../../../../src/store/cas/rows/blob-records.js';
import { levelIndexHome } from '../../../../src/store/cas/rows/level-index.js';
import { BucketNodes, smallRunSizes, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { CountedReads } from '../../../support/bucket/counted-reads.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

let nodes: BucketNodes;
let directory: string;
beforeEach(async () => {
  nodes = await BucketNodes.open();
  // Gives the bucket its id.
  await (await nodes.start()).close();
  directory = await mkdtemp(join(tmpdir(), 'cairn-keys-'));
});
afterEach(async () => {
  await nodes.close();
  await rm(directory, { recursive: true });
});

/** The values are too long for the cache in memory. */
function recordsOf(count: number, size = 200): KeyRecord[] {
  return Array.from({ length: count }, (_, i) => ({
    key: digestBlob(Buffer.from(`key ${i}`)).hash,
    bytes: new Uint8Array(Buffer.alloc(size, `${i} `)),
  }));
}

const storedBytes = (records: readonly KeyRecord[]) =>
  records.reduce((sum, { bytes }) => sum + blobRecordBytes({ size: bytes.length, large: false }), 0);

/** Each key follows a blob. */
function itemsOf(records: readonly KeyRecord[], kind: 'keyRecord' | 'packed' = 'keyRecord'): LogItem[] {
  return records.flatMap(({ key, bytes }, i) => [
    blobItem(Buffer.alloc(i % 10 === 1 ? 50 : 5000, `secret ${i}`)),
    { entry: { kind, hash: key, size: bytes.length, collectable: undefined }, record: encodeKeyRecord(key, bytes) },
  ]);
}

/** Plants a commit whose keys are between its blobs: encodes them as blobs, and then corrects their entries. */
async function plantMixed(name: string, records: readonly KeyRecord[]): Promise<void> {
  await nodes.plant(name, itemsOf(records, 'packed'));
  const bytes = nodes.objects.get(name)!;
  const contents = recordIn(bytes.slice(), 0, name)!;
  for (const i of records.keys()) contents.payload[(2 * i + 1) * entryBytes + 38] = 5;
  encodeRecordHead(new DataView(bytes.buffer as ArrayBuffer), 0, contents, objectChecksum(name), 0);
  bytes.set(contents.payload, recordHeadBytes(contents.meta.length, contents.payload.length));
}

async function start(given: Partial<BucketStoreOptions> = {}, objects = new CountedReads(nodes.objects)) {
  const tasks = new TaskRunner({ clock: systemClock, report() {} });
  const db = new MemoryRowDb();
  const keyBlocks = { open: async () => db, destroy: async () => {} };
  const settings = { cacheBytesMax: 0, maintenanceIntervalMilliseconds: 3_600_000 };
  const store = await nodes.start({ objects, tasks, keyBlocks, ...settings, ...given });
  objects.take();
  const copied = async () => {
    // A read barrier.
    await store.list({ limit: 1 });
    await expect.poll(() => tasks.list().find(({ name }) => name === 'bucket-keys')?.backlog).toBe(0);
    return objects.take();
  };
  const requestsFor = async (records: readonly KeyRecord[]) => {
    expect(await store.keyRecords.read(records.map(({ key }) => key))).toEqual(records.map(({ bytes }) => bytes));
    return objects.take().requests;
  };
  const blocks = () => db.cursor({ gte: new Uint8Array(8), lt: Uint8Array.of(255) }).next(10_000);
  return { store, objects, db, copied, requestsFor, blocks };
}

/** The background task of a node with this runner never runs. */
function stoppedTasks(): TaskRunner {
  const clock = new TurnClock(5);
  clock.stop();
  return new TaskRunner({ clock, report() {} });
}

const onDisk = () => ({
  directory,
  index: levelIndexHome(join(directory, 'index')),
  keyBlocks: levelKeyBlocksHome(join(directory, 'keys')),
});

async function scan({ keyRecords }: BucketStore): Promise<number> {
  let count = 0;
  for (let page = await keyRecords.list(undefined, 7); page.length > 0;) {
    count += page.filter(({ bytes }) => bytes !== undefined).length;
    page = await keyRecords.list(page.at(-1)!.key, 7);
  }
  return count;
}

it.each([
  { size: 200, requests: 1 },
  { size: storeLimits.keyRecordBytesMax, requests: 5 },
])('copies exactly the keys to a new node, with values of $size bytes', async ({ size, requests }) => {
  const records = recordsOf(300, size);
  await nodes.plant('log/gone/1-0', itemsOf(records));
  const node = await start(onDisk());
  expect(await node.copied()).toEqual({ requests, bytes: storedBytes(records) });
  expect(await node.requestsFor(records)).toBe(0);
});

it('skips the blobs between the keys that an older release has written', async () => {
  const records = recordsOf(100);
  await plantMixed('log/gone/1-0', records);
  const node = await start();
  expect((await node.copied()).bytes).toBeLessThan(1.1 * storedBytes(records) + 200 * entryBytes);
  expect(await node.requestsFor(records)).toBe(0);
  expect((await node.blocks()).some(([, block]) => Buffer.from(block).includes('secret'))).toBe(false);
});

it('fetches each key once for scans that precede the background copy', async () => {
  const records = recordsOf(100);
  for (let i = 0; i < 4; i++) await nodes.plant(`log/gone/${i}-0`, itemsOf(records.slice(25 * i, 25 * (i + 1))));
  const { store, objects } = await start({ tasks: stoppedTasks() });
  expect(await Promise.all([scan(store), scan(store)])).toEqual([100, 100]);
  expect(objects.take()).toEqual({ requests: 4, bytes: storedBytes(records) });
});

it('follows overwrites and packs, and drops the replaced objects', async () => {
  const [writer, reader] = [await start({ cacheBytesMax: 64 << 20 }), await start()];
  let records: KeyRecord[] = [];
  for (let i = 0; i < bucketPackObjectsCountMin; i++) {
    records = recordsOf(3, 100 + i);
    await writer.store.keyRecords.write(records);
  }
  expect((await writer.copied()).requests).toBe(0);
  await reader.copied();
  expect(await reader.requestsFor(records)).toBe(0);
  await writer.store.runMaintenance();
  await reader.copied();
  expect(await reader.requestsFor(records)).toBe(0);
  expect(await reader.blocks()).toHaveLength(1);
});

it('copies all keys of an object that is listed while the index loads from sorted runs', async () => {
  const records = recordsOf(100).sort((a, b) => Buffer.compare(a.key, b.key));
  await nodes.plant('log/gone/1-0', itemsOf(records));
  const first = await nodes.start({ runSizes: smallRunSizes, maintenanceIntervalMilliseconds: 10 });
  await expect.poll(() => [...nodes.objects.keys()].some((name) => /^index.*objects$/.test(name))).toBe(true);
  await first.close();
  const objects = new CountedReads(nodes.objects);
  const [get, released] = [objects.get.bind(objects), Promise.withResolvers<void>()];
  objects.get = async (name, ...rest) => {
    if (/^index.*\/4$/.test(name)) await released.promise;
    return get(name, ...rest);
  };
  const node = await start({ runSizes: smallRunSizes }, objects);
  await node.store.keyRecords.list(undefined, 1);
  const { hasWholeIndex } = node.store;
  released.resolve();
  expect(hasWholeIndex).toBe(false);
  await node.copied();
  expect(await node.requestsFor(records)).toBe(0);
});

it.each([
  { state: 'intact', requests: 0 },
  { state: 'unfinished', requests: 2 },
  { state: 'absent, as after an upgrade', requests: 2 },
  { state: 'unreadable', requests: 2 },
  { state: 'found damaged', requests: 2 },
])('restarts from a checkpoint with a copy that is $state', async ({ state, requests }) => {
  const records = recordsOf(20);
  await nodes.plant('log/gone/1-0', itemsOf(records));
  const before = await start({ ...onDisk(), tasks: stoppedTasks() });
  if (state !== 'unfinished') await scan(before.store);
  await before.store.close();
  if (state.startsWith('absent')) await onDisk().keyBlocks.destroy();
  if (state === 'unreadable') await writeFile(join(directory, 'keys', 'CURRENT'), 'nonsense');
  if (state === 'found damaged') {
    const db = await onDisk().keyBlocks.open();
    const key = Buffer.from('0000000100000800', 'hex');
    const [value] = await db.getMany([key]);
    value![100]! ^= 1;
    await db.write([{ key, value }]).finally(() => db.close());
    const between = await start(onDisk());
    expect(await between.requestsFor(records)).toBe(1);
    await between.store.close();
  }
  const node = await start(onDisk());
  expect((await node.copied()).requests).toBe(requests);
  expect(await node.requestsFor(records)).toBe(0);
});

it('reads the bucket while the local disk fails', async () => {
  await nodes.plant('log/gone/1-0', itemsOf(recordsOf(20)));
  const { store, db } = await start({ tasks: stoppedTasks() });
  db.write = () => Promise.reject(new CairnError('no_space', 'the disk is full'));
  db.getMany = () => Promise.reject(new CairnError('storage', 'the disk has failed'));
  expect(await scan(store)).toBe(20);
});

it('does not report an uncopied key as absent while the bucket is unavailable', async () => {
  const records = recordsOf(1);
  await nodes.plant('log/gone/1-0', itemsOf(records));
  const { store, objects, requestsFor } = await start({ tasks: stoppedTasks() });
  objects.get = () => Promise.reject(new CairnError('unavailable', 'the bucket is away'));
  await expect(scan(store)).rejects.toMatchObject({ code: 'unavailable' });
  await expect(requestsFor(records)).rejects.toMatchObject({ code: 'unavailable' });
});

it('lists the keys although their copy does not end', () =>
  withTurningNodes(async (turning) => {
    const [db, released] = [new MemoryRowDb(), Promise.withResolvers<void>()];
    db.write = () => released.promise;
    const store = await turning.start({ keyBlocks: { open: async () => db, destroy: async () => {} } });
    await store.keyRecords.write(recordsOf(3));
    expect(await scan(store).finally(() => released.resolve())).toBe(3);
  }));
