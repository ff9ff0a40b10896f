// A size-limited cache on a real disk, with a manual clock.

import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { systemRandom } from '../../../src/base/random.js';
import { Evictor } from '../../../src/store/eviction/evictor.js';
import { type LeasePolicy, Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { shareHolds } from '../../../src/store/gc/holds.js';
import { RetainingStore } from '../../../src/store/gc/retaining-store.js';
import { openMemoryKv } from '../servers/retained.js';
import { openStoreIn, withDirectory } from '../stores/local-store.js';
import { noEvictionHooks, noRetentionHooks } from '../stores/no-hooks.js';
import { trusted } from '../stores/trusted.js';
import { ManualClock } from '../time/manual-clock.js';
import { tasksOn } from '../time/tasks.js';

/** The lease duration. */
export const keepSeconds = 60;

export type TestCache = Awaited<ReturnType<typeof openCache>>;

interface CacheOptions extends Partial<LeasePolicy> {
  readonly bytesMax: number;
  /** Hex hashes of the blobs that are reachable from a GC root. */
  readonly needed?: ReadonlySet<string>;
  /** Hex hashes of the blobs that cache keys reference. */
  readonly values?: ReadonlySet<string>;
}

export async function withCache(
  { bytesMax, needed = new Set(), values = new Set(), ...policy }: CacheOptions,
  body: (cache: TestCache) => Promise<void>,
): Promise<void> {
  await withDirectory(async (directory) => {
    const cache = await openCache(directory, bytesMax, needed, values, policy);
    await body(cache);
    await cache.evictor.close();
    await cache.store.close();
  });
}

async function openCache(
  directory: string,
  bytesMax: number,
  needed: ReadonlySet<string>,
  values: ReadonlySet<string>,
  policy: Partial<LeasePolicy>,
) {
  const clock = new ManualClock();
  const shared = shareLeases(keepSeconds, undefined, policy);
  const failures: unknown[] = [];
  const evictor = new Evictor({
    random: systemRandom,
    clock,
    bytesMax,
    leases: new Leases(shared),
    onEvicted: () => {},
    tasks: tasksOn(clock, (error) => failures.push(error)),
  });
  // Small segments, because compaction needs free space to copy a segment before removing it.
  const local = await openStoreIn(directory, { quota: evictor, segmentBytesTarget: 2 ** 16 });
  const roots = {
    find: async () => new Map(),
    findUnreachable: async (blobs: readonly BlobHash[]) => blobs.filter((hash) => !needed.has(hashHex(hash))),
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: new LeasingStore({ store: local, leases: new Leases(shared), holds: shareHolds() }),
    reachability: roots,
    findReferenced: async (blobs) => blobs.filter((hash) => values.has(hashHex(hash))),
    findLeased: (blobs) => blobs.filter((hash) => new Leases(shared).isActive(hash)),
    clock: new ManualClock(),
    kv: await openMemoryKv(),
  });
  evictor.start({ ...noEvictionHooks, store: local, retaining: store });
  const pass = (seconds: number) => {
    for (let second = 0; second < seconds; second++) clock.advance(1000);
  };
  const takenBytes = () => local.liveBytes + local.deadBytes();
  /** Waits for the background work that has begun. */
  const settle = () => evictor.forgetObstacle().then(() => local.compact());
  return { store, local, evictor, settle, failures, pass, takenBytes, leases: new Leases(shared) };
}
