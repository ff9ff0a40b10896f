// Eviction from a model of a store, which lets a test stop its compaction, fill its disk, and play other servers.

import { expect, it } from 'vitest';
import { type BlobHash, type Digest, hashHex, toDigest, toHash } from '../../../src/base/digest.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { formatBytes } from '../../../src/base/text/quantities.js';
import type { EvictableStore } from '../../../src/store/eviction/eviction-scan.js';
import { Evictor } from '../../../src/store/eviction/evictor.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import type { SweepOptions } from '../../../src/store/gc/retaining-store.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { seededRandom } from '../../support/simulation/random.js';
import { noEvictionHooks } from '../../support/stores/no-hooks.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const [blobBytes, bytesMax] = [1000, 1_000_000];

/** Evicts leased blobs. Each write takes a second. */
class ModelCache implements EvictableStore {
  readonly #random = seededRandom(1);
  readonly #clock = new ManualClock();
  readonly leases: Leases;
  readonly evictor: Evictor;
  /** By hex hash, oldest first. */
  readonly blobs = new Map<string, Digest>();
  readonly named = new Set<string>();
  readonly collectable = new Set<string>();
  /** The rank that another server has for every blob. */
  remoteRank = 0;
  listedCount = 0;
  /** The size of the next blob. Each is stored in `blobBytes`. */
  size = blobBytes;
  /** By hex hash: the blobs that are stored in more. */
  readonly large = new Map<string, number>();
  dead = 0;
  diskHeadroomBytes = async () => Number.POSITIVE_INFINITY;
  compact = async () => this.reclaim(this.dead);
  /** Unevictable, like the blobs of an upload in flight. */
  readonly held = new Set<string>();
  freeSpared = async () => false;
  beforeRound: () => unknown = () => {};

  constructor(keepSeconds = 60) {
    this.leases = new Leases(shareLeases(keepSeconds, undefined, { breaksLeases: true }));
    const tasks = tasksOn(this.#clock);
    this.evictor = new Evictor({
      leases: this.leases,
      bytesMax,
      random: this.#random,
      clock: this.#clock,
      onEvicted() {},
      tasks,
    });
    const findEvictable = async (hashes: readonly BlobHash[]) =>
      hashes.filter((hash) => !this.named.has(hashHex(hash)));
    const sweep = async (hashes: readonly BlobHash[], { cause }: SweepOptions = {}) => {
      if (typeof cause === 'object' && this.leases.now - this.remoteRank < cause.unusedSeconds) return [];
      const unheld = hashes.filter((hash) => !this.held.has(hashHex(hash)));
      const deleted = unheld.filter((hash) => this.collectable.has(hashHex(hash)) === (cause === undefined));
      await this.evict(deleted);
      return deleted;
    };
    this.evictor.start({
      ...noEvictionHooks,
      store: this,
      freeSpared: () => this.freeSpared(),
      protectedBlobs: async () => {
        await this.beforeRound();
        return noEvictionHooks.protectedBlobs();
      },
      retaining: { findEvictable, sweep, passingValues: () => [], async untilValuePassed() {} },
    });
  }

  get liveBytes(): number {
    return [...this.large.values()].reduce((sum, size) => sum + size - blobBytes, this.blobs.size * blobBytes);
  }

  deadBytes = () => this.dead;
  reclaimableBytes = () => this.dead;
  stat = async (hashes: readonly BlobHash[]) => hashes.map((hash) => this.blobs.get(hashHex(hash)));

  list: EvictableStore['list'] = async ({ after, limit }) => {
    const from = after === undefined ? '' : hashHex(after);
    const page = [...this.blobs.keys()]
      .filter((hex) => hex > from)
      .sort()
      .slice(0, limit);
    this.listedCount += page.length;
    return page.map((hex) => this.blobs.get(hex)!);
  };

  async evict(hashes: readonly BlobHash[]): Promise<boolean[]> {
    for (const hex of hashes.map(hashHex)) {
      this.dead += this.large.get(hex) ?? blobBytes;
      this.large.delete(hex);
    }
    return hashes.map((hash) => this.blobs.delete(hashHex(hash)));
  }

  async writeLarge(size: number, kind?: Set<string>): Promise<void> {
    const hash = toHash(this.#random.bytes(32));
    await this.evictor.takeAfterEviction(size);
    this.blobs.set(hashHex(hash), toDigest(hash, size));
    this.large.set(hashHex(hash), size);
    kind?.add(hashHex(hash));
    this.leases.grant([hash]);
    this.evictor.settle(size);
    await this.pass(1);
  }

  reclaim(bytes: number): void {
    this.dead -= bytes;
    this.evictor.onSpaceFreed();
  }

  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.#clock.advance(1000);
      await new Promise(setImmediate);
    }
  }

  /** Throws if a write would have to wait. */
  async write(count: number, kind?: Set<string>): Promise<string[]> {
    const written: string[] = [];
    while (written.length < count) {
      const hash = toHash(this.#random.bytes(32));
      this.evictor.take(blobBytes);
      this.blobs.set(hashHex(hash), toDigest(hash, this.size));
      kind?.add(hashHex(hash));
      this.leases.grant([hash]);
      this.evictor.settle(blobBytes);
      written.push(hashHex(hash));
      await this.pass(1);
    }
    return written;
  }
}

it('evicts in LRU order ahead of the writers, and stays nearly full', async () => {
  const cache = new ModelCache();
  const written = await cache.write(1000);
  for (let step = 0; step < 100; step++) {
    written.push(...(await cache.write(7)));
    expect(cache.liveBytes).toBeGreaterThan(0.95 * bytesMax);
  }
  expect([...cache.blobs.keys()]).toEqual(written.slice(-cache.blobs.size));
});

it.for([
  { name: 'keeps small blobs one and a half times as long as large ones', keepSeconds: 60, ratio: 1.5 },
  { name: 'evicts no large blob that is leased before a small one that is not', keepSeconds: 950, ratio: 1 },
])('$name', async ({ keepSeconds, ratio }) => {
  lowerLimits(gcLimits, { evictionLargeBlobBytes: blobBytes });
  const cache = new ModelCache(keepSeconds);
  for (let count = 0; count < 2000; count++) {
    cache.size = blobBytes + (count % 2);
    await cache.write(1);
  }
  const smallCount = [...cache.blobs.values()].filter(({ size }) => size === blobBytes).length;
  expect(smallCount / (cache.blobs.size - smallCount)).toBeCloseTo(ratio, 1);
});

it('keeps a blob that is used after its survey', async () => {
  const cache = new ModelCache();
  await cache.write(1000);
  const [[used, { hash }] = expect.fail(), [unused] = expect.fail()] = cache.blobs;
  cache.leases.touch(hash);
  await cache.write(50);
  expect([cache.blobs.has(used), cache.blobs.has(unused)]).toEqual([true, false]);
});

it('lists a few blobs for each one that it evicts from a store of many runs, and evicts only old ones', async () => {
  lowerLimits(gcLimits, { evictionRunBlobsCount: 200, evictionBatchCountMax: 10 });
  const cache = new ModelCache();
  const written = await cache.write(3000);
  expect(cache.listedCount).toBeLessThan(10 * cache.evictor.counts.blobs);
  expect(written.slice(-700).filter((hex) => !cache.blobs.has(hex))).toEqual([]);
  expect(written.slice(0, -1300).filter((hex) => cache.blobs.has(hex))).toEqual([]);
});

it('finds the only evictable blob in a store of many runs, and then names the obstacle', async () => {
  lowerLimits(gcLimits, { evictionRunBlobsCount: 50 });
  const cache = new ModelCache();
  const [released] = await cache.write(990, cache.named);
  cache.named.delete(released!);
  await cache.evictor.takeAfterEviction(blobBytes);
  cache.evictor.settle(blobBytes);
  await expect(cache.evictor.takeAfterEviction(2 * blobBytes)).rejects.toThrow('names reference them');
});

it.each([
  { name: 'small blobs', largeCount: 0 },
  { name: 'small and large blobs', largeCount: 5 },
])('makes space for large values that its sample misses among named $name', async ({ largeCount }) => {
  lowerLimits(gcLimits, { evictionSampleBlobsCount: 20, gcBatchCountMax: 20 });
  const cache = new ModelCache();
  await cache.write(100, cache.named);
  for (let count = 0; count < largeCount; count++) await cache.writeLarge(0.05 * bytesMax, cache.named);
  for (let count = 0; count < 30; count++) await cache.writeLarge(0.3 * bytesMax);
  const namedBytes = formatBytes(100 * blobBytes + largeCount * 0.05 * bytesMax);
  await expect(cache.writeLarge(0.92 * bytesMax)).rejects.toThrow(namedBytes);
});

it('evicts collectable blobs that nothing references', async () => {
  const cache = new ModelCache();
  const leftBehind = await cache.write(900, cache.collectable);
  await cache.write(1000);
  expect(leftBehind.filter((hex) => cache.blobs.has(hex))).toEqual([]);
});

it('makes space although another server has used every blob more recently', async () => {
  const cache = new ModelCache();
  await cache.write(960);
  cache.remoteRank = cache.leases.latestExpiry;
  await cache.write(100);
  expect(cache.evictor.counts.blobs).toBeGreaterThan(90);
});

it('admits a write as soon as it fits, while the compaction continues', async () => {
  const cache = new ModelCache();
  await cache.write(960);
  cache.compact = () => Promise.withResolvers<void>().promise;
  await cache.write(30);
  let isAdmitted = false;
  void cache.evictor.takeAfterEviction(blobBytes).then(() => {
    isAdmitted = true;
  });
  await cache.pass(1);
  expect(isAdmitted).toBe(false);
  cache.reclaim(blobBytes);
  await new Promise(setImmediate);
  expect(isAdmitted).toBe(true);
});

it('frees the deleted files before it refuses a write, although a later write has tries left', async () => {
  const cache = new ModelCache();
  await cache.writeLarge(0.7 * bytesMax, cache.held);
  await cache.writeLarge(0.29 * bytesMax, cache.held);
  const [spared] = cache.blobs.values();
  let later: Promise<void> | undefined;
  const { list } = cache;
  cache.list = (query) => {
    later ??= cache.evictor.takeAfterEviction(0.02 * bytesMax);
    return list(query);
  };
  cache.freeSpared = async () => (await cache.evict([spared!.hash]))[0]!;
  await cache.evictor.forgetObstacle();
  await cache.evictor.takeAfterEviction(0.02 * bytesMax);
  await later;
  expect(cache.blobs.size).toBe(1);
});

it('lets a write wait for the space of purged files, and purges no more meanwhile', async () => {
  const cache = new ModelCache();
  for (const share of [0.7, 0.29]) await cache.writeLarge(share * bytesMax, cache.held);
  const [spared] = cache.blobs.values();
  let [purgesCount, roundsCount] = [0, 0];
  cache.freeSpared = async () => ++purgesCount === 1;
  cache.beforeRound = () => purgesCount > 0 && ++roundsCount === 2 && cache.evict([spared!.hash]);
  await cache.evictor.forgetObstacle();
  await cache.evictor.takeAfterEviction(0.02 * bytesMax);
  expect(purgesCount).toBe(1);
});

it('stops evicting, and says why, if compaction frees nothing', async () => {
  const cache = new ModelCache();
  cache.compact = async () => {};
  await cache.write(990);
  await expect(cache.evictor.takeAfterEviction(blobBytes)).rejects.toThrow('compaction has not freed');
  expect(cache.evictor.trouble).toEqual({ state: 'refusing', obstacle: { cause: 'compaction' } });
  await cache.pass(100);
  expect(cache.blobs.size).toBeGreaterThan(950);
});

it('keeps within a disk that is smaller than its limit', async () => {
  const cache = new ModelCache();
  cache.diskHeadroomBytes = async () => 300_000 - cache.liveBytes - cache.dead;
  await cache.write(900);
  expect(cache.blobs.size).toBeGreaterThan(280);
  expect(cache.blobs.size).toBeLessThan(300);
});

it('gives up only about half of its blobs to a disk that stays full', async () => {
  const cache = new ModelCache();
  await cache.write(800);
  cache.diskHeadroomBytes = async () => -100_000;
  await cache.pass(100);
  expect(cache.blobs.size).toBeGreaterThan(370);
  expect(cache.blobs.size).toBeLessThan(400);
});
