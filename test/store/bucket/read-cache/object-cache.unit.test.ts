import { setImmediate } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { errorCode } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { ByteRange } from '../../../../src/base/range.js';
import type { OpenFile } from '../../../../src/lib/log/file-system.js';
import { ObjectCache } from '../../../../src/store/bucket/read-cache/object-cache.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { FaultFileSystem } from '../../../support/disk/fault-file-system.js';
import { seededRandom } from '../../../support/simulation/random.js';

const page = bucketLimits.cachePageBytes;
let cache: ObjectCache;

/** Counts the requests. */
class CountedObjects extends MemoryObjectStore {
  readonly ranges: ByteRange[] = [];

  override get(name: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    this.ranges.push(range!);
    return super.get(name, range);
  }
}

async function open(objects: MemoryObjectStore, pages: number, fs = new FaultFileSystem()): Promise<void> {
  await fs.makeDirectory('/disk');
  cache = await ObjectCache.open({ objects, fs, path: '/disk/cache', bytesMax: pages * page });
}

async function read(name: string, size: number, { start, end }: ByteRange, isShared = false): Promise<Uint8Array> {
  const target = new Uint8Array(end - start);
  const length = await cache.fileOf(name, size, isShared ? end : undefined).read(target, start);
  return target.subarray(0, length);
}

afterEach(() => cache.close());

describe('a cache of objects', () => {
  it('reads the intact part of a truncated object at the second attempt', async () => {
    const objects = new CountedObjects();
    const sector = bucketLimits.cacheSectorBytes;
    await objects.put('a', [seededRandom(1).bytes(12 * sector)]);
    await open(objects, 100);
    // These reads pay for wider fetches.
    for (let i = 0; i < 50; i++) await read('a', page, { start: 0, end: sector }, true);
    for (let start = 0; start < 12 * sector; start += sector) {
      const attempt = () => read('a', page, { start, end: start + sector }, true);
      expect(await attempt().catch(attempt)).toHaveLength(sector);
    }
  });

  it('fetches a missing page once for all its readers', async () => {
    const objects = new CountedObjects();
    const bytes = seededRandom(1).bytes(10 * page + 5);
    await objects.put('a', [bytes]);
    await open(objects, 100);
    const range = { start: 3 * page + 7, end: 5 * page + 9 };
    const reads = await Promise.all(Array.from({ length: 5 }, () => read('a', bytes.length, range)));
    for (const found of reads) expect(Buffer.compare(found, bytes.subarray(range.start, range.end))).toBe(0);
    expect(objects.ranges).toEqual([{ start: 3 * page, end: 6 * page }]);
    await expect.poll(() => read('a', bytes.length, { start: 0, end: 1 }).then(({ length }) => length)).toBe(1);
    await read('a', bytes.length, range);
    expect(objects.ranges).toHaveLength(2);
    expect(cache.reads).toEqual({ hits: 5, misses: 2 });
    expect(await read('a', bytes.length, { start: 10 * page, end: 11 * page })).toEqual(bytes.subarray(10 * page));
  });

  it('fetches only the sectors of a record, and collects those of a page in one slot', async () => {
    const objects = new CountedObjects();
    const bytes = seededRandom(1).bytes(3 * page);
    await objects.put('a', [bytes]);
    await open(objects, 1);
    const sector = bucketLimits.cacheSectorBytes;
    const starts = [page, page + 5 * sector, 2 * page - sector];
    for (const start of [...starts, ...starts]) {
      const found = await read('a', bytes.length, { start: start + 7, end: start + 99 }, true);
      expect(found).toEqual(bytes.slice(start + 7, start + 99));
      await setImmediate();
    }
    expect(objects.ranges).toEqual(starts.map((start) => ({ start, end: start + sector })));
  });

  it('needs no request for an object that this node just wrote', async () => {
    const objects = new CountedObjects();
    await open(objects, 100);
    const bytes = seededRandom(2).bytes(3 * page);
    cache.keep('a', bytes);
    for (let i = 0; i < 3; i++) expect(await read('a', bytes.length, { start: 5, end: 9 })).toEqual(bytes.slice(5, 9));
    expect(objects.ranges).toEqual([]);
  });

  it('reads the pages of one fetch with one call', async () => {
    const fs = new FaultFileSystem();
    const create = fs.create.bind(fs);
    let file: OpenFile;
    fs.create = async (path) => {
      file = await create(path);
      return file;
    };
    const objects = new MemoryObjectStore();
    const bytes = seededRandom(2).bytes(12 * page);
    await objects.put('a', [bytes]);
    await open(objects, 100, fs);
    const range = { start: 7, end: 11 * page + 9 };
    const fileRead = vi.spyOn(file!, 'read');
    const readAgain = async () => {
      fileRead.mockClear();
      expect(await read('a', bytes.length, range)).toEqual(bytes.slice(range.start, range.end));
      return fileRead.mock.calls.length;
    };
    await readAgain();
    await expect.poll(readAgain).toBe(1);
  });

  it('returns the right bytes with a tiny or empty cache', async () => {
    const random = seededRandom(3);
    const objects = new CountedObjects();
    const all = Array.from({ length: 4 }, () => random.bytes(random.between(1, 9 * page)));
    for (const [i, bytes] of all.entries()) await objects.put(`${i}`, [bytes]);
    for (const pages of [0, 5, 20]) {
      await cache?.close();
      await open(objects, pages);
      for (let round = 0; round < 50; round++) {
        const reads = Array.from({ length: 6 }, async () => {
          const i = random.below(all.length);
          const start = random.below(all[i]!.length);
          const end = Math.min(all[i]!.length, start + random.between(1, random.chance(0.7) ? 9000 : 9 * page));
          if (random.chance(0.05)) cache.forget(`${i}`);
          const found = await read(`${i}`, all[i]!.length, { start, end }, random.chance(0.7));
          return Buffer.compare(found, all[i]!.subarray(start, end));
        });
        expect(await Promise.all(reads)).toEqual(reads.map(() => 0));
      }
    }
  });

  it('reuses neither the memory nor the slots of a loan', async () => {
    const objects = new MemoryObjectStore();
    for (const number of [1, 2, 3]) await objects.put(`${number}`, [new Uint8Array(page).fill(number)]);
    await open(objects, 1);
    const extent = (name: string) => ({ name, objectBytes: page, start: 0, end: page });
    const lendPrefetched = async (name: string) => {
      const [pin] = cache.prefetch(extent(name));
      return cache.lend(extent(name)).finally(pin!.release);
    };
    const untilHeld = (pages: number) => expect.poll(() => cache.shared.prefetchedBytes[0]).toBe(pages * page);
    (await lendPrefetched('1')).release();
    await untilHeld(0);
    expect((await cache.lend(extent('1'))).pieces).toEqual([{ position: 0, length: page }]);
    const [inMemory] = (await lendPrefetched('2')).pieces as Uint8Array[];
    (await lendPrefetched('3')).release();
    await untilHeld(1);
    const inFile = new Uint8Array(1);
    await cache.file.read(inFile, 0);
    expect([inFile[0], inMemory![0]]).toEqual([1, 2]);
  });

  it('reports a missing object, and does not cache the miss', async () => {
    const objects = new CountedObjects();
    await open(objects, 10);
    expect(await read('a', 5, { start: 0, end: 5 }).catch(errorCode)).toBe('not_found');
    await objects.put('a', [Buffer.from('hello')]);
    const text = () => read('a', 5, { start: 0, end: 5 }).then(String, errorCode);
    await expect.poll(text).toBe('104,101,108,108,111');
  });

  it('refetches an object after it is forgotten', async () => {
    const objects = new CountedObjects();
    await objects.put('a', [Buffer.from('hello')]);
    await open(objects, 10);
    await read('a', 5, { start: 0, end: 5 });
    cache.forget('a');
    await read('a', 5, { start: 0, end: 5 });
    expect(objects.ranges).toHaveLength(2);
  });
});
