// A size-limited store on a real disk: which blobs it evicts, keeps and rejects.

import { expect, it } from 'vitest';
import { publicMessage } from '../../../src/api/common/error-map.js';
import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { earlyEvictionReportedSeconds } from '../../../src/store/eviction/evictor.js';
import { keepSeconds, type TestCache, withCache } from '../../support/build-caches/small-cache.js';
import { streamOf } from '../../support/servers/file-service.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const mib = 2 ** 20;

/** Small blobs, and large ones that have their own files. */
const sizeAt = (index: number) => (index % 10 === 0 ? 300_000 : 20_000);

it('stays within its size by evicting the least recently used blobs', () =>
  withCache({ bytesMax: 5 * mib }, async ({ store, failures, pass, takenBytes }) => {
    const random = seededRandom(1);
    const hashes: BlobHash[] = [];
    pass(keepSeconds + 1);
    const first = (await store.write(random.bytes(1000))).digest.hash;
    for (let index = 0; index < 500; index++) {
      hashes.push((await store.write(random.bytes(sizeAt(index)))).digest.hash);
      pass(1);
      expect(takenBytes()).toBeLessThanOrEqual(5 * mib);
      // Read continuously.
      const handle = await store.open(first);
      expect(handle).toBeDefined();
      await handle?.close();
    }
    const stats = await store.stat(hashes);
    const left = stats.flatMap((stat, index) => (stat === undefined ? [] : [index]));
    expect(left.length).toBeGreaterThan(50);
    // All of the newest blobs remain, and few that are much older.
    expect(left.slice(-keepSeconds)).toEqual(hashes.map((_, index) => index).slice(-keepSeconds));
    expect(left.filter((index) => index < 500 - 3 * left.length)).toEqual([]);
    expect(failures).toEqual([]);
  }));

it('honours every lease, and rejects writes when it is full', () =>
  withCache({ bytesMax: 4 * mib }, async ({ store, pass }) => {
    const random = seededRandom(2);
    const hashes: BlobHash[] = [];
    const write = async () => {
      const { digest } = await store.write(random.bytes(100_000));
      hashes.push(digest.hash);
    };
    const refused = await (async () => {
      for (;;) await write();
    })().catch((error: unknown) => error);
    expect(errorCode(refused)).toBe('no_space');
    expect(String(refused)).toMatch(/try again in \d+ s/);
    expect(hashes.length).toBeGreaterThan(35);
    expect((await store.stat(hashes, { intent: 'keep' })).every((stat) => stat !== undefined)).toBe(true);
    await expect(store.write(random.bytes(5 * mib))).rejects.toMatchObject({
      code: 'too_large',
      message: expect.stringContaining('at most 3942645 bytes'),
    });
    // The lookup above has renewed all leases.
    pass(keepSeconds - 1);
    await expect(write()).rejects.toMatchObject({ code: 'no_space' });
    expect((await store.stat(hashes)).every((stat) => stat !== undefined)).toBe(true);
    pass(keepSeconds + gcLimits.evictionPauseSeconds);
    await write();
    expect((await store.stat(hashes)).filter((stat) => stat === undefined).length).toBeGreaterThan(0);
  }));

it('does not advance the lease clock faster than real time', () =>
  withCache({ bytesMax: mib }, async ({ leases, pass }) => {
    expect(leases.now).toBe(0);
    pass(2);
    expect(leases.now).toBe(2);
  }));

it('evicts neither reachable blobs nor the chunks of files', async () => {
  const needed = new Set<string>();
  await withCache({ bytesMax: 4 * mib, needed }, async ({ store, pass }) => {
    const random = seededRandom(3);
    const kept: BlobHash[] = [];
    for (let index = 0; index < 20; index++) {
      const { digest } = await store.write(random.bytes(sizeAt(index)), index % 2 === 0 ? { collectable: true } : {});
      kept.push(digest.hash);
      needed.add(hashHex(digest.hash));
    }
    for (let index = 0; index < 250; index++) {
      pass(10);
      await store.write(random.bytes(sizeAt(index)));
    }
    expect((await store.stat(kept)).filter((stat) => stat === undefined)).toEqual([]);
  });
});

itRandom('never evicts a blob that it reported present before the lease expires', 1, (random) =>
  withCache({ bytesMax: 2 * mib }, async ({ store, pass, settle, takenBytes }) => {
    const blobs = Array.from({ length: 150 }, () => random.bytes(random.between(1, 90_000)));
    /** The remaining lease of each blob in seconds, by index. */
    const leased = new Map<number, number>();
    const hashes: (BlobHash | undefined)[] = [];
    const actors: Record<string, () => Promise<void>> = {
      async write() {
        const index = random.below(blobs.length);
        try {
          hashes[index] = (await store.write(blobs[index]!)).digest.hash;
          leased.set(index, keepSeconds);
        } catch (error) {
          expect(errorCode(error)).toBe('no_space');
        }
      },
      async ask() {
        const index = random.below(blobs.length);
        const hash = hashes[index];
        if (hash === undefined) return;
        const [stat] = await store.stat([hash], { intent: 'keep' });
        if (stat !== undefined) leased.set(index, keepSeconds);
        else expect(leased.has(index)).toBe(false);
      },
      async read() {
        const [index] = random.pick([...leased.keys(), -1].map((index) => [index] as const));
        if (index < 0) return;
        const handle = await store.open(hashes[index]!);
        expect(handle, 'a leased blob').toBeDefined();
        await handle?.close();
      },
      async wait() {
        pass(1);
        for (const [index, seconds] of leased) {
          if (seconds > 1) leased.set(index, seconds - 1);
          else leased.delete(index);
        }
      },
    };
    const names = Object.keys(actors);
    await Promise.all(
      Array.from({ length: 4 }, async () => {
        for (let step = 0; step < 200; step++) await actors[random.pick(names)]!();
      }),
    );
    // So small a cache may exceed its limit while compaction copies a segment.
    await settle();
    expect(takenBytes()).toBeLessThanOrEqual(2 * mib);
  }),
);

/** Stores blobs of 100 kB, one each second. */
async function fill({ store, pass }: TestCache, count: number, seed = 1): Promise<BlobHash[]> {
  const random = seededRandom(seed);
  const hashes: BlobHash[] = [];
  for (; hashes.length < count; pass(1)) hashes.push((await store.write(random.bytes(100_000))).digest.hash);
  return hashes;
}

async function present({ store }: TestCache, hashes: readonly BlobHash[]): Promise<BlobHash[]> {
  const stats = await store.stat(hashes);
  return hashes.filter((_, index) => stats[index] !== undefined);
}

it('evicts the oldest blobs for a large one of unknown size, and no more than it needs', () =>
  withCache({ bytesMax: 4_000_000 }, async (cache) => {
    const hashes = await fill(cache, 30);
    cache.pass(keepSeconds + 1);
    await cache.store.write(streamOf([seededRandom(2).bytes(2_500_000)]));
    await cache.settle();
    expect(await present(cache, hashes)).toEqual(hashes.slice(17));
  }));

it('evicts nothing for a large blob that cannot fit, and says when it will', () =>
  withCache({ bytesMax: 4_000_000 }, async (cache) => {
    const old = await fill(cache, 10);
    cache.pass(keepSeconds + 1);
    await fill(cache, 19, 2);
    const large = seededRandom(3).bytes(2_500_000);
    // The old blobs and five of the leased ones must go. The fifth was stored 15 seconds ago.
    const seconds = keepSeconds + 1 - 15;
    await expect(cache.store.write(large)).rejects.toThrow(`try again in ${seconds} s`);
    expect(await present(cache, old)).toEqual(old);
    expect(cache.evictor.trouble).toEqual({ state: 'refusing', obstacle: { cause: 'leases', seconds } });
    cache.pass(seconds - 1);
    await expect(cache.store.write(large)).rejects.toThrow('try again in 1 s');
    cache.pass(1);
    expect(cache.evictor.trouble).toBeUndefined();
    await cache.store.write(large);
  }));

it('evicts blobs that were only read last, but before it refuses a write', () =>
  withCache({ bytesMax: 4_000_000 }, async (cache) => {
    const read = await fill(cache, 30);
    cache.pass(keepSeconds + 1);
    for (const hash of read) await (await cache.store.open(hash))!.close();
    await fill(cache, 7, 2);
    expect(await present(cache, read)).toEqual(read);
    await fill(cache, 28, 3);
    expect(cache.evictor.counts).toMatchObject({ early: { leased: 0 }, refusedWrites: 0 });
  }));

it('evicts leased blobs oldest first if it may', () =>
  withCache({ bytesMax: 4_000_000, breaksLeases: true }, async (cache) => {
    const hashes = await fill(cache, 45);
    await cache.settle();
    const left = await present(cache, hashes);
    expect(left.length).toBeGreaterThanOrEqual(34);
    expect(left).toEqual(hashes.slice(-left.length));
    expect(cache.evictor.counts.early.leased).toBe(45 - left.length);
  }));

it.each([
  ['small blobs', Array(6).fill(100_000)],
  ['blobs with their own files', Array(6).fill(300_000)],
  ['one large blob among small ones', [1_500_000, ...Array(12).fill(30_000)]],
  ['more than the cache holds', Array(20).fill(400_000)],
])('refuses no concurrent writer if it may evict leased blobs: %s', (_, sizes: number[]) =>
  withCache({ bytesMax: 4_000_000, breaksLeases: true }, async (cache) => {
    await fill(cache, 34);
    const writers = sizes.map(async (size, index) => {
      const random = seededRandom(2 + index);
      for (let count = 0; count < 8; count++, cache.pass(1)) {
        await cache.store.write(random.bytes(size));
        expect(cache.local.liveBytes).toBeLessThanOrEqual(0.99 * 4_000_000);
      }
    });
    expect((await Promise.allSettled(writers)).filter(({ status }) => status === 'rejected')).toEqual([]);
  }),
);

it('admits large writes that only fit one at a time in their order', () =>
  withCache({ bytesMax: 4_000_000, breaksLeases: true }, async (cache) => {
    await fill(cache, 32);
    const sizes = [2_400_000, 2_500_000, 3_000_000];
    const admitted: number[] = [];
    const write = async (size: number) => {
      await cache.evictor.takeAfterEviction(size);
      admitted.push(size);
      cache.evictor.settle(size);
    };
    await Promise.all(sizes.map(write));
    expect(admitted).toEqual(sizes);
  }));

it('reports to a client that eviction fails, but not the address in the cause', () => {
  const needed = new Set<string>();
  needed.has = () => {
    throw new Error('connection to http://10.0.0.3 refused');
  };
  return withCache({ bytesMax: mib, needed }, async (cache) => {
    expect(await fill(cache, 11).catch(publicMessage)).toBe(
      'the cache is full, and eviction is failing: see `cairn status`',
    );
  });
});

it('makes space once for a blob that many clients upload concurrently', () =>
  withCache({ bytesMax: 4_000_000 }, async (cache) => {
    const hashes = await fill(cache, 32);
    cache.pass(keepSeconds + 1);
    const blob = seededRandom(2).bytes(800_000);
    await Promise.all(Array.from({ length: 6 }, () => cache.store.write(blob)));
    await cache.settle();
    expect(await present(cache, hashes)).toEqual(hashes.slice(2));
  }));

it('packs the blobs of a batch that waits for eviction', () =>
  withCache({ bytesMax: 4_000_000, breaksLeases: true }, async (cache) => {
    await fill(cache, 38);
    const bytes = seededRandom(2).bytes(200_000);
    const digest = digestBlob(bytes);
    await cache.local.writeMany([{ bytes, digest }], { packs: true });
    const handle = (await cache.local.open(digest.hash))!;
    await handle.close();
    expect(handle.localPath).toBeUndefined();
  }));

it('evicts nothing for a batch of blobs that it has', () =>
  withCache({ bytesMax: 4_000_000 }, async (cache) => {
    const hashes = await fill(cache, 32);
    cache.pass(keepSeconds + 1);
    const random = seededRandom(1);
    const again = Array.from({ length: 10 }, () => random.bytes(100_000));
    await cache.store.writeMany(again.map((bytes) => ({ bytes, digest: digestBlob(bytes) })));
    expect(await present(cache, hashes)).toEqual(hashes);
  }));

it('bounds what readers lease, and renews their budget with time', () =>
  withCache({ bytesMax: 4_000_000, readerBytes: 500_000 }, async (cache) => {
    const hashes = await fill(cache, 20);
    cache.pass(keepSeconds + 1);
    const leaseAll = async () => {
      for (const hash of hashes) {
        const [stat] = await cache.store.stat([hash], { intent: 'keep', protection: 'reader' });
        expect(stat).toMatchObject({ size: 100_000 });
        if (!stat!.isUnleased) expect(cache.leases.expiryOf(hash)).toBe(cache.leases.latestExpiry);
      }
      return hashes.filter((hash) => cache.leases.isActive(hash)).length;
    };
    expect(await leaseAll()).toBe(5);
    for (let round = 0; round < 20; round++, cache.pass(10)) {
      hashes.reverse();
      expect(await leaseAll()).toBeLessThanOrEqual(10);
    }
    expect(await leaseAll()).toBeGreaterThanOrEqual(4);
  }));

it('reports for a limited time that it has evicted recently used blobs', () =>
  withCache({ bytesMax: 2 * mib }, async (cache) => {
    const { store, evictor, pass } = cache;
    const read = await fill(cache, 14);
    pass(keepSeconds + 1);
    for (const hash of read) await (await store.open(hash))?.close();
    expect(evictor.earlyEviction).toBeUndefined();
    await fill(cache, 10, 2);
    await cache.settle();
    expect(evictor.counts.early).toEqual({ recent: 14 - (await present(cache, read)).length, leased: 0 });
    expect(evictor.earlyEviction).toBe('recent');
    pass(earlyEvictionReportedSeconds);
    expect(evictor.earlyEviction).toBeUndefined();
  }));

it('neither evicts a leased collectable value nor votes for that, but collects leased garbage', () => {
  const values = new Set<string>();
  return withCache({ bytesMax: mib, values }, async ({ store, leases, pass }) => {
    const write = async (text: string) => (await store.write(Buffer.from(text), { collectable: true })).digest.hash;
    const [leased, idle, garbage] = [await write('leased'), await write('idle'), await write('garbage')];
    for (const hash of [leased, idle]) values.add(hashHex(hash));
    pass(keepSeconds + 2);
    leases.grant([leased, garbage]);
    expect(await store.findHeld([leased, idle, garbage])).toEqual([leased]);
    expect(await store.sweep([leased, idle], { evicts: true })).toEqual([idle]);
    expect(await store.sweep([leased, garbage])).toEqual([garbage]);
  });
});

it('charges readers once for a blob that a lookup repeats', () =>
  withCache({ bytesMax: mib, readerBytes: 150_000 }, async (cache) => {
    const [hash] = await fill(cache, 1);
    cache.pass(keepSeconds + 2);
    await cache.store.stat([hash!, hash!, hash!], { intent: 'keep', protection: 'reader' });
    expect(cache.leases.isActive(hash!)).toBe(true);
  }));
