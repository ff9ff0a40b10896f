// Deletes the damaged blobs of a cache that no name references. The evictor never sees them, because listings omit them,
// so they would keep their space, and keep their log segments from being compacted.
//
// A damaged chunk goes with its chunked blobs, which the check of their claims marks as damaged.

import type { Clock } from '../../base/clock.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore, ListOptions } from '../../base/store/blob-store.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { EvictionStores } from './eviction-scan.js';

/** How often a cache checks again whether it may delete the damaged blobs that it has had to keep. */
const keptDamageRetryMilliseconds = { first: 2000, most: 3_600_000 } as const;

export interface DamagedStore {
  readonly damagedCount: number;
  /** In hash order. */
  listDamaged(options: ListOptions): Promise<Digest[]>;
  /** These two exist if the blobs are on this server's disk: see `LocalStore`. */
  deleteDamaged?(hashes: readonly BlobHash[]): Promise<boolean[]>;
  findMissingFiles?(): Promise<void>;
}

export interface DamageEvictorDeps extends Pick<EvictionStores, 'retaining' | 'protectedBlobs'> {
  readonly store: DamagedStore;
  /** All blobs of the deployment. */
  readonly blobs: Pick<BlobStore, 'stat'>;
  readonly leaseSeconds: number;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: TaskRunner;
  /** Whether other servers share the blobs. */
  isShared(): boolean;
  onEvicted(blobsCount: number): void;
}

/** The caller closes the task. */
export function evictDamaged(deps: DamageEvictorDeps): Task {
  const { store, clock, tasks } = deps;
  // A run reads the whole index, so it backs off from the blobs that it has had to keep. A claim or a hold may end soon.
  let kept = { count: 0, pause: 0, retryAt: 0 };
  const task = tasks.add({
    name: 'damage-eviction',
    intervalMilliseconds: gcLimits.evictionCheckMilliseconds,
    retryMilliseconds: gcLimits.gcRetryMilliseconds,
    backlog: () => store.damagedCount,
    hasFailureCondition: true,
    isDue() {
      const { damagedCount } = store;
      kept.count = Math.min(kept.count, damagedCount);
      return damagedCount > kept.count || (damagedCount > 0 && clock.monotonic() >= kept.retryAt);
    },
    async run(running) {
      const { first, most } = keptDamageRetryMilliseconds;
      const pause = store.damagedCount > kept.count ? first : Math.min(most, 2 * kept.pause);
      const count = await evictAll(deps, running);
      kept = { count, pause, retryAt: clock.monotonic() + pause };
    },
  });
  return task.start();
}

/** Returns the number of blobs that stay. */
async function evictAll(deps: DamageEvictorDeps, task: Task): Promise<number> {
  const { store, protectedBlobs, onEvicted } = deps;
  const isProtected = await protectedBlobs();
  const limit = gcLimits.gcBatchCountMax;
  let [keptCount, evictedCount] = [0, 0];
  for (let after: BlobHash | undefined, more = true; more; task.progress()) {
    task.throwIfStopped();
    const damaged = (await store.listDamaged({ after, limit })).map(({ hash }) => hash);
    const candidates = damaged.filter((hash) => !isProtected.has(hash));
    const count = candidates.length === 0 ? 0 : await evict(deps, candidates);
    evictedCount += count;
    keptCount += damaged.length - count;
    [after, more] = [damaged.at(-1), damaged.length === limit];
  }
  if (evictedCount === 0) return keptCount;
  onEvicted(evictedCount);
  // A job that has deleted one file has probably deleted more, which presence checks would still report.
  await store.findMissingFiles?.();
  return keptCount;
}

/** Returns how many it has deleted. */
async function evict(deps: DamageEvictorDeps, damaged: readonly BlobHash[]): Promise<number> {
  const { store, blobs, retaining, leaseSeconds, isShared } = deps;
  const remove = store.deleteDamaged?.bind(store);
  if (remove === undefined || !isShared()) {
    // On a bucket this is a usual eviction, except that the read which has found the damage does not veto it.
    const cause = { unusedSeconds: -leaseSeconds - gcLimits.evictionPauseSeconds };
    return (await retaining.sweep(damaged, { evicts: true, remove, cause })).length;
  }
  // Each node drops its own replica, unless it can repair that from another.
  const stats = await blobs.stat(damaged);
  const lost = await retaining.findEvictable(damaged.filter((_, index) => stats[index] === undefined));
  return (await remove(lost)).filter((isDeleted) => isDeleted).length;
}
