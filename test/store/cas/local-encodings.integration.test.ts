// Compressed and chunked blobs in a local store. `test/fault` has the random crashes and disk errors.

import { describe, expect, it } from 'vitest';
import { hashKey } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import type { NamedBlob } from '../../../src/base/store/blob-store.js';
import { decompress } from '../../../src/lib/zstd/zstd.js';
import { checkBlobs } from '../../../src/store/cas/fsck/check-blobs.js';
import { openReadOnlyStore } from '../../../src/store/cas/fsck/read-only-store.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import {
  compressibleBytes,
  cut,
  named,
  noPause,
  openStoreOn,
  readBlob,
  storeAsChunks,
  writeChunks,
} from '../../support/content/converted-blobs.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const { blockBytes } = storeLimits;
const chunkBytes = 100_000;

/** The second block and most of the third chunk of a large blob are incompressible. */
function blobOf(size: number): NamedBlob {
  const random = seededRandom(size);
  const bytes = compressibleBytes(random, size);
  for (const block of size > 5 * blockBytes ? [1, 3, 4] : []) bytes.set(random.bytes(blockBytes), block * blockBytes);
  return named(bytes);
}

const [small, large] = [blobOf(5000), blobOf(7 * blockBytes + 5)];
const compress = (store: LocalStore, { digest }: NamedBlob) => store.encodings.compress(digest.hash, noPause);
const formOf = (store: LocalStore, { digest }: NamedBlob) => store.encodings.findStored(digest.hash)?.encoding;
const filesOn = ({ fs }: Disk) => fs.paths().filter((path) => /^\/data\/(large|temp)\//.test(path));

/** Compresses every other chunk. */
async function chunk(store: LocalStore, blob: NamedBlob): Promise<void> {
  await storeAsChunks(store, blob, chunkBytes);
  for (const [at, each] of cut(blob.bytes, chunkBytes).entries()) if (at % 2 === 1) await compress(store, each);
}

const forms = [
  { name: 'a compressed small blob', blob: small, convert: compress, encoding: 'compressed' },
  { name: 'a compressed large blob', blob: large, convert: compress, encoding: 'compressed' },
  { name: 'a chunked blob', blob: large, convert: chunk, encoding: 'chunked' },
] as const;

async function storeWith(blob: NamedBlob, collectable?: true) {
  const disk = emptyDisk(1);
  const store = await openStoreOn(disk);
  await store.write(blob.bytes, { collectable });
  return { disk, store };
}

async function fsck({ fs }: Disk) {
  const flaws: unknown[] = [];
  const checked = await checkBlobs({
    fs,
    directory: '/data',
    random: seededRandom(1),
    wasClosed: true,
    indexedTo: undefined,
    onFlaw: (flaw) => flaws.push(flaw),
    onRead: () => {},
  });
  checked.close();
  return { ...checked, problemsCount: flaws.length + checked.damaged.size };
}

describe.each(forms)('$name', ({ blob, convert, encoding }) => {
  const { bytes, digest } = blob;
  const { hash, size } = digest;

  it('reads every class of range, plain and as frames', async () => {
    const { store } = await storeWith(blob);
    await convert(store, blob);
    expect(formOf(store, blob)).toBe(encoding);
    const edges = [0, blockBytes, 2 * blockBytes, chunkBytes, chunkBytes + blockBytes, 2 * chunkBytes, size];
    const places = edges.flatMap((at) => [at - 1, at, at + 1]).filter((at) => at >= 0 && at <= size);
    const handle = (await store.open(hash))!;
    const scratch = new Uint8Array(size);
    for (const [start, end] of places.flatMap((a) => places.filter((b) => b > a).map((b) => [a, b] as const))) {
      const reads = [
        await handle.read({ start, end }, start % 2 === 0 ? scratch : undefined),
        decompress(await handle.readCompressed!({ start, end }), end - start),
      ];
      if (reads.some((read) => Buffer.compare(read, bytes.subarray(start, end)) !== 0)) expect.fail(`${start}-${end}`);
    }
    expect((await handle.readCompressed!({ start: 0, end: size })).length).toBeLessThan(0.7 * size);
  });

  it('has the same totals in memory, after a restart, after a replay, and offline', async () => {
    const { disk, store } = await storeWith(blob);
    await convert(store, blob);
    await store.encodings.reclaim();
    const usage = await store.usage();
    expect(usage.bytes).toBe(size);
    expect(usage.storedBytes).toBeLessThan(0.9 * size);
    await store.close();
    const offline = await openReadOnlyStore({ fs: disk.fs, directory: '/data', random: seededRandom(1) });
    expect(await offline.usage()).toMatchObject({ blobs: usage.blobs, bytes: size });
    expect(await readBlob(offline, hash)).toEqual(bytes);
    expect(await fsck(disk)).toMatchObject({ usage: { blobs: usage.blobs, bytes: size }, problemsCount: 0 });
    for (const index of [disk.index, emptyDisk(1).index]) {
      expect(await (await openStoreOn({ fs: disk.fs.crash(1), index })).usage()).toEqual(usage);
    }
  });

  it.each([undefined, true] as const)('keeps `collectable: %s`, and can be promoted', async (collectable) => {
    const { store } = await storeWith(blob, collectable);
    await convert(store, blob);
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([collectable ? undefined : { size }]);
    await store.write(bytes);
    expect(await store.delete([hash], { collectableOnly: true })).toEqual([false]);
  });

  it('stays standalone if it is promoted during the conversion, and gone if it is deleted', async () => {
    for (let turns = 0; turns < 12; turns++) {
      for (const isDeleted of [false, true]) {
        const { disk, store } = await storeWith(blob, true);
        const converting = convert(store, blob);
        for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
        await Promise.all([converting, isDeleted ? store.delete([hash]) : store.write(bytes)]);
        const restarted = await openStoreOn(crashDisk(disk, turns));
        for (const each of [store, restarted]) {
          expect(await each.stat([hash], isDeleted ? {} : { intent: 'keep' })).toEqual([
            isDeleted ? undefined : { size },
          ]);
        }
      }
    }
  });

  it('stays readable through a handle from before the conversion', async () => {
    const { disk, store } = await storeWith(blob);
    const handle = (await store.open(hash))!;
    await convert(store, blob);
    await store.encodings.reclaim();
    expect(await handle.read({ start: 0, end: size })).toEqual(bytes);
    await handle.close();
    expect(disk.fs.paths()).not.toContain(handle.localPath);
  });

  it('stays as it was if the disk fills up at any point of the conversion', async () => {
    for (let failAt = 1, hasFailed = true; hasFailed; failAt++) {
      const { disk, store } = await storeWith(blob);
      let writesCount = 0;
      disk.fs.inject = ({ name }) => (name === 'write' && ++writesCount >= failAt ? 'no_space' : undefined);
      await convert(store, blob).catch((error: unknown) => expect(error).toMatchObject({ code: 'no_space' }));
      hasFailed = writesCount >= failAt;
      disk.fs.inject = () => undefined;
      expect(await readBlob(store, hash)).toEqual(bytes);
      await convert(store, blob);
      expect(formOf(store, blob)).toBe(encoding);
      await store.delete((await store.list({ limit: 100 })).map((each) => each.hash));
      expect(filesOn(disk)).toEqual([]);
    }
  });

  let lossesCount = 0;
  itRandom(
    'is never read with a flipped bit, which fsck detects unless it is in a replaced record',
    12,
    async (random) => {
      const { disk, store } = await storeWith(blob);
      await convert(store, blob);
      await store.encodings.reclaim();
      await store.close();
      const paths = disk.fs.paths().filter((path) => /^\/data\/(large|log)\//.test(path));
      disk.fs.damage(random.pick(paths), (stored) => {
        // The new records are at the end of the log.
        const distance = random.below(Math.min(stored.length, random.pick([150, 2000, stored.length])));
        stored[stored.length - 1 - distance]! ^= 1 << random.below(8);
      });
      const { problemsCount } = await fsck(disk);
      const restarted = await openStoreOn(disk);
      const read = await readBlob(restarted, hash).catch(async (error: unknown) => {
        lossesCount++;
        expect(error).toMatchObject({ code: 'corrupt' });
        expect(problemsCount).toBeGreaterThan(0);
        expect(await restarted.stat([hash])).toEqual([undefined]);
        await restarted.write(bytes);
        return readBlob(restarted, hash);
      });
      expect(read).toEqual(bytes);
    },
    () => expect(lossesCount).toBeGreaterThan(3),
  );
});

it('reads the other blocks of a file with a damaged frame, which fsck names', async () => {
  const { disk, store } = await storeWith(large);
  await compress(store, large);
  disk.fs.damage(filesOn(disk)[0]!, (stored) => stored.fill(0, 100, 104));
  expect([...(await fsck(disk)).damaged.keys()]).toEqual([hashKey(large.digest.hash)]);
  const handle = (await store.open(large.digest.hash))!;
  await expect(handle.readCompressed!({ start: 0, end: blockBytes })).rejects.toMatchObject({ code: 'corrupt' });
  expect(store.damagedCount).toBe(1);
  const range = { start: blockBytes, end: large.digest.size };
  expect(await handle.read(range)).toEqual(large.bytes.subarray(blockBytes));
});

it('remembers that a blob is incompressible, also after compaction and a restart', async () => {
  const noise = named(seededRandom(1).bytes(5000));
  const { disk, store } = await storeWith(noise);
  await compress(store, noise);
  await store.delete([(await store.write(new Uint8Array(65_536))).digest.hash]);
  await store.delete([(await store.write(new Uint8Array(65_535))).digest.hash]);
  await store.encodings.reclaim();
  expect(store.deadBytes()).toBeLessThan(65_536);
  await store.close();
  expect(formOf(await openStoreOn(disk), noise)).toBe('incompressible');
});

it('needs the chunks until the blob is deleted, and its last reader is done', async () => {
  const { store } = await storeWith(large);
  const { hash } = large.digest;
  await chunk(store, large);
  const { root } = (await store.encodings.manifestOf(hash))!;
  expect(await store.encodings.needsChunks(hash, root)).toBe(true);
  const handle = (await store.open(hash))!;
  await store.delete([hash]);
  expect(await store.encodings.needsChunks(hash, root)).toBe(true);
  await handle.close();
  expect(await store.encodings.needsChunks(hash, root)).toBe(false);
});

describe("in 'memory' durability", () => {
  const { hash } = large.digest;

  async function chunkedStore() {
    const disk = emptyDisk(1);
    const store = await openStoreOn(disk, { durability: 'memory' });
    await store.write(large.bytes);
    await chunk(store, large);
    await store.compact();
    return { disk, store };
  }

  it('a delete is durable before the chunks count as unneeded', async () => {
    const { disk, store } = await chunkedStore();
    const { root } = (await store.encodings.manifestOf(hash))!;
    await store.delete([hash]);
    expect(await store.encodings.needsChunks(hash, root)).toBe(false);
    for (let seed = 1; seed <= 10; seed++) expect((await openStoreOn(crashDisk(disk, seed))).has(hash)).toBe(false);
  });

  it('a crash after a client has uploaded one of its chunks does not lose an old blob', async () => {
    const { disk, store } = await chunkedStore();
    await store.write(cut(large.bytes, chunkBytes)[0]!.bytes);
    for (let seed = 1; seed <= 30; seed++) {
      expect(await readBlob(await openStoreOn(crashDisk(disk, seed)), hash)).toEqual(large.bytes);
    }
  });
});

describe('a rejected record that could not be removed from the log', () => {
  /** The log's writes take effect, but report a full disk. So does the truncation, without an effect. */
  async function storeWithFailingLog() {
    const disk = emptyDisk(1);
    const create = disk.fs.create.bind(disk.fs);
    let isFull = false;
    disk.fs.create = async (path) => {
      const file = await create(path);
      const write: typeof file.write = async (...pieces) => {
        await file.write(...pieces);
        if (isFull && path.startsWith('/data/log/')) throw new CairnError('no_space', 'the disk is full');
      };
      return { ...file, write };
    };
    disk.fs.inject = ({ name }) => (isFull && name === 'truncate' ? 'no_space' : undefined);
    const store = await openStoreOn(disk);
    await store.write(large.bytes);
    const manifest = await writeChunks(store, cut(large.bytes, chunkBytes));
    isFull = true;
    return { disk, store, manifest };
  }

  it('still has its file after a crash', async () => {
    const { disk, store } = await storeWithFailingLog();
    await expect(compress(store, large)).rejects.toMatchObject({ code: 'no_space' });
    for (let seed = 1; seed <= 10; seed++) {
      expect(await readBlob(await openStoreOn(crashDisk(disk, seed)), large.digest.hash)).toEqual(large.bytes);
    }
  });

  it('still needs its chunks', async () => {
    const { store, manifest } = await storeWithFailingLog();
    const { encodings } = store;
    await expect(encodings.storeChunked(large.digest, manifest, encodings)).rejects.toMatchObject({ code: 'no_space' });
    expect(await encodings.needsChunks(large.digest.hash, manifest.root)).toBe(true);
  });
});
