// Cache keys point to blobs, protect them from explicit deletes, and are dropped when their blobs are gone.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hashKey } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { readCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { CacheKeyWriter } from '../../../src/names/cache-key/cache-key-writer.js';
import { KeyScan } from '../../../src/names/cache-key/key-scan.js';
import { ReferencedBlobs, withCacheKeys } from '../../../src/names/cache-key/referenced-blobs.js';
import { Sha256Store, sha256Digest } from '../../../src/names/cache-key/sha256-store.js';
import { dropStaleLocally, StaleKeyRecords } from '../../../src/names/cache-key/stale-key-records.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { openStoreIn } from '../../support/stores/local-store.js';
import { noWriteHooks } from '../../support/stores/no-hooks.js';
import { trusted } from '../../support/stores/trusted.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const directory = suiteDirectory('keys');
let store: LocalStore;
let referenced: ReferencedBlobs;
let keyWriter: CacheKeyWriter;
const retention = {
  hold: () => () => {},
  commitRoot: async <T>(scan: () => Promise<void>, write: (writer: never) => Promise<T>) => {
    await scan();
    return write(undefined as never);
  },
};

beforeAll(async () => {
  store = await openStoreIn(directory);
  referenced = new ReferencedBlobs(store.keyRecords);
  keyWriter = new CacheKeyWriter({
    ...noWriteHooks,
    keyRecords: store.keyRecords,
    store,
    retention,
    isShared: () => false,
    clock: { now: () => 1234 },
  });
});
afterAll(() => store.close());

const put = async (text: string) => (await store.write(Buffer.from(text))).digest;
const needed = () =>
  withCacheKeys({ find: async () => new Map(), findUnreachable: async (blobs) => [...blobs] }, referenced);

it('the last writer wins, and namespaces are isolated', async () => {
  const [one, two] = [await put('one'), await put('two')];
  await keyWriter.set({ namespace: 'a', key: 'k' }, one, { details: { tag: 'ä' } });
  await keyWriter.set({ namespace: 'b', key: 'k' }, one);
  await keyWriter.set({ namespace: 'a', key: 'k' }, two, { details: { tag: 'é' } });
  const found = await readCacheKey(store.keyRecords, { namespace: 'a', key: 'k' });
  expect(found).toEqual({ namespace: 'a', key: 'k', blob: two, details: { tag: 'é' }, writtenAt: 1235 });
  expect((await readCacheKey(store.keyRecords, { namespace: 'b', key: 'k' }))?.blob).toEqual(one);
  expect(await readCacheKey(store.keyRecords, { namespace: 'c', key: 'k' })).toBeUndefined();
  expect(await keyWriter.delete({ namespace: 'a', key: 'k' })).toBe(true);
  expect(await keyWriter.delete({ namespace: 'a', key: 'k' })).toBe(false);
  expect(await readCacheKey(store.keyRecords, { namespace: 'a', key: 'k' })).toBeUndefined();
});

it('rejects a cache key for a missing blob, and an oversized one', async () => {
  const setting = keyWriter.set({ namespace: 'a', key: 'gone' }, digestBlob(Buffer.from('was never stored')));
  await expect(setting).rejects.toMatchObject({ code: 'not_found' });
  const long = { details: { tag: 'x'.repeat(storeLimits.keyRecordBytesMax) } };
  const oversized = keyWriter.set({ namespace: 'a', key: 'long' }, await put('three'), long);
  await expect(oversized).rejects.toMatchObject({ code: 'invalid_argument' });
});

describe('a value that shares a group commit with its key', () => {
  const over = (writeMany: LocalStore['writeMany']) =>
    new CacheKeyWriter({
      ...noWriteHooks,
      store: { stat: (...blobs) => store.stat(...blobs), write: (...blob) => store.write(...blob), writeMany },
      keyRecords: store.keyRecords,
      retention,
      isShared: () => false,
      sharesLog: () => true,
      clock: { now: () => 1 },
    });
  const read = async (key: string) => (await readCacheKey(store.keyRecords, { namespace: 'group', key }))?.blob;

  it('replaces no value when the store refuses it, and adds no keys while the store keeps refusing', async () => {
    const old = await put('the old value');
    await keyWriter.set({ namespace: 'group', key: 'known' }, old);
    const refusing = over(async () => [new CairnError('no_space', 'full')]);
    for (const key of ['known', 'new']) {
      await expect(refusing.put({ namespace: 'group', key }, Buffer.from('refused'))).rejects.toThrow('full');
    }
    expect([await read('known'), await read('new')]).toEqual([old, undefined]);
  });

  it('neither revives a deleted key nor hides a concurrent value when it is refused', async () => {
    const refusing = (refused: string) =>
      over(async (blobs, options) =>
        Buffer.from(blobs[0]!.bytes).toString() === refused
          ? [new CairnError('no_space', 'full')]
          : store.writeMany(blobs, options),
      );
    const [deleted, contended] = ['deleted', 'contended'].map((key) => ({ namespace: 'group', key }));
    await keyWriter.set(deleted!, await put('poisoned'));
    await keyWriter.delete(deleted!);
    await expect(refusing('poisoned').put(deleted!, Buffer.from('poisoned'))).rejects.toThrow('full');
    const writer = refusing('large');
    await Promise.allSettled(['small', 'large'].map((value) => writer.put(contended!, Buffer.from(value))));
    expect([await read('deleted'), await read('contended')]).toEqual([undefined, digestBlob(Buffer.from('small'))]);
  });

  it('gets its key again if that was dropped as stale before the value arrived', async () => {
    const name = { namespace: 'group', key: 'dropped' };
    const late = over(async (...blobs) => {
      await expect.poll(() => read(name.key)).toBeDefined();
      await store.keyRecords.delete([recordKeyOf(name)]);
      return store.writeMany(...blobs);
    });
    await late.put(name, Buffer.from('late'));
    expect(await read(name.key)).toEqual(digestBlob(Buffer.from('late')));
  });
});

it('finds the cache key that protects a blob, until it is overwritten', async () => {
  const [old, next] = [await put('old'), await put('next')];
  await keyWriter.set({ namespace: 'needs', key: 'k' }, old);
  const what = async () => (await needed().find([old.hash])).get(hashKey(old.hash))?.label(old.hash);
  expect(await what()).toEqual({ kind: 'reference', name: 'needs', item: 'k' });
  await keyWriter.set({ namespace: 'needs', key: 'k' }, next);
  expect(await what()).toBeUndefined();
  expect((await needed().find([next.hash])).size).toBe(1);
  // A cache key does not protect its blob from eviction.
  expect(await needed().findUnreachable([next.hash])).toEqual([next.hash]);
});

it('finds a new cache key through every index of the store', async () => {
  const indexes = [referenced, new ReferencedBlobs(store.keyRecords)];
  // An empty store is not indexed.
  await keyWriter.set({ namespace: 'indexed', key: 'earlier' }, await put('earlier'));
  const blob = await put('indexed twice');
  for (const index of indexes) expect(await index.find([blob.hash])).toEqual([]);
  await keyWriter.set({ namespace: 'indexed', key: 'k' }, blob);
  for (const index of indexes) expect(await index.find([blob.hash])).toHaveLength(1);
});

it('finds the remaining one of two cache keys of a blob', async () => {
  const [blob, other] = [await put('wanted twice'), await put('wanted instead')];
  const [first, second] = ['one', 'two'].map((key) => ({ namespace: 'twice', key }));
  const find = async () => (await referenced.find([blob.hash])).map(({ key }) => key);
  for (const [leaving, staying] of [
    [first!, second!],
    [second!, first!],
  ]) {
    await keyWriter.set(leaving!, blob);
    await keyWriter.set(staying!, blob);
    expect(await find()).toHaveLength(1);
    await keyWriter.set(leaving!, other);
    expect(await find()).toEqual([staying!.key]);
  }
});

it('drops stale key records after many deletions', async () => {
  const named = new Sha256Store({ store, keyRecords: store.keyRecords, durability: 'disk' });
  const all = Array.from({ length: 20 }, (_, index) => Buffer.from(`content ${index}`));
  await named.writeMany(all.map((bytes) => ({ digest: sha256Digest(bytes), bytes })));
  await keyWriter.set({ namespace: 'empty', key: 'k' }, (await store.write(new Uint8Array(0))).digest);
  const clock = new ManualClock();
  const tasks = tasksOn(clock);
  const scan = new KeyScan({ name: 'scan', clock, tasks, list: (after, limit) => store.keyRecords.list(after, limit) });
  const stale = new StaleKeyRecords({
    scan,
    keyRecords: store.keyRecords,
    clock,
    deletedCount: () => store.deletedCount,
    dropStale: (...found) => dropStaleLocally(store.keyRecords, (blob) => store.has(blob), ...found),
  });
  stale.start(trusted);
  clock.advance(gcLimits.staleKeyRecordsPauseMilliseconds);
  await expect.poll(() => tasks.list()).toMatchObject([{ runsCount: 1, failuresCount: 0 }]);
  const before = store.keyRecords.count;
  await store.delete(all.slice(5).map((bytes) => digestBlob(bytes).hash));
  clock.advance(gcLimits.staleKeyRecordsPauseMilliseconds);
  await expect.poll(() => store.keyRecords.count).toBe(before - 15);
  const stats = await named.stat(all.map((bytes) => sha256Digest(bytes).hash));
  expect(stats.filter((stat) => stat !== undefined)).toHaveLength(5);
  expect(await readCacheKey(store.keyRecords, { namespace: 'empty', key: 'k' })).toBeDefined();
  await scan.close();
});
