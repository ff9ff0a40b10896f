// Key records share the log with blobs, and neither affects the other.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import { LevelIndex } from '../../../../src/store/cas/rows/level-index.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';

const text = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString();
const keyOf = (name: string) => digestBlob(Buffer.from(`key of ${name}`)).hash;
const keyRecord = (name: string, content: string) => ({ key: keyOf(name), bytes: Buffer.from(content) });
const read = async ({ keyRecords }: LocalStore, ...names: string[]) =>
  (await keyRecords.read(names.map(keyOf))).map(text);

it('the last write of a key wins, even after a restart without the index', () =>
  withDirectory(async (directory) => {
    let store = await openStoreIn(directory);
    await store.keyRecords.write([keyRecord('a', '1'), keyRecord('b', '1')]);
    await store.keyRecords.write([keyRecord('a', '2')]);
    expect(await store.keyRecords.delete([keyOf('b'), keyOf('c')])).toEqual([true, false]);
    await store.keyRecords.write([keyRecord('c', '3')]);
    for (const derived of [[], ['index', 'table.clean']]) {
      expect(await read(store, 'a', 'b', 'c')).toEqual(['2', undefined, '3']);
      expect(store.keyRecords.count).toBe(2);
      await store.close();
      for (const name of derived) await rm(join(directory, name), { recursive: true });
      store = await openStoreIn(directory);
    }
    expect(await read(store, 'a', 'b', 'c')).toEqual(['2', undefined, '3']);
    await store.close();
  }));

it('is invisible to blob operations', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const { digest } = await store.write(Buffer.from('a blob'));
    await store.keyRecords.write([keyRecord('a', 'a value')]);
    const key = keyOf('a');
    expect(await store.stat([key])).toEqual([undefined]);
    expect(await store.open(key)).toBeUndefined();
    expect(await store.delete([key], { force: true })).toEqual([false]);
    expect(await store.evict([key])).toEqual([false]);
    expect(await store.list({ limit: 10 })).toEqual([digest]);
    expect(await store.usage()).toEqual({ blobs: 1, bytes: 6 });
    expect(await store.keyRecords.read([digest.hash])).toEqual([undefined]);
    expect(await store.keyRecords.delete([digest.hash])).toEqual([false]);
    expect(await read(store, 'a')).toEqual(['a value']);
    await store.close();
  }));

it('scans only one hash range when it checks that range', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const blobs = Array.from({ length: 3 * storeLimits.indexStepRowsMax }, (_, index) => Buffer.from(`${index}`));
    await store.writeMany(blobs.map((bytes) => ({ digest: digestBlob(bytes), bytes })));
    const list = vi.spyOn(LevelIndex.prototype, 'list');
    await store.keyRecords.check(0);
    expect(list).toHaveBeenCalledTimes(1);
    list.mockRestore();
    await store.close();
  }));

it('keeps the newest value of a key that is overwritten during compaction', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { segmentBytesTarget: 64 * 1024 });
    const random = seededRandom(3);
    const names = Array.from({ length: 50 }, (_, index) => `n${index}`);
    const latest = new Map<string, string>();
    for (let round = 0; round < 8; round++) {
      const blobs = await Promise.all(Array.from({ length: 30 }, () => store.write(random.bytes(4000))));
      const writeAll = async () => {
        for (const name of names) {
          if (random.chance(0.5)) continue;
          latest.set(name, `${round}`);
          await store.keyRecords.write([keyRecord(name, `${round}`)]);
        }
      };
      await writeAll();
      await store.delete(blobs.map(({ digest }) => digest.hash));
      await Promise.all([store.compact(), writeAll()]);
    }
    const want = names.map((name) => latest.get(name));
    expect(await read(store, ...names)).toEqual(want);
    await store.close();
    for (const derived of ['index', 'table.clean']) await rm(join(directory, derived), { recursive: true });
    const again = await openStoreIn(directory);
    expect(await read(again, ...names)).toEqual(want);
    await again.close();
  }));

it('drops only key records that are unchanged and not held', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    await store.keyRecords.write([keyRecord('stale', '1'), keyRecord('held', '1'), keyRecord('new', '1')]);
    const found = await store.keyRecords.list(undefined, 10);
    expect(found.map(({ key }) => hashHex(key))).toEqual(
      ['stale', 'held', 'new'].map((name) => hashHex(keyOf(name))).sort(),
    );
    await store.keyRecords.write([keyRecord('new', '2')]);
    const held = hashHex(keyOf('held'));
    expect(await store.keyRecords.drop(found, (key) => hashHex(key) === held)).toBe(1);
    expect(await read(store, 'stale', 'held', 'new')).toEqual([undefined, '1', '2']);
    await store.close();
  }));
