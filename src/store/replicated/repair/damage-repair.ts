// Repairs local blobs that a scrub, a read or startup has found damaged, by rewriting them from a good replica. Failed
// repairs are retried with exponential backoff. A damaged blob that was deleted or has moved away is dropped here:
// backfill and hand-off do not see it, because listings omit damaged blobs. Of a chunked blob, only the record is fetched.

import { backoff } from '../../../base/async/backoff.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { Random } from '../../../base/random.js';
import type { ListOptions, StatOptions } from '../../../base/store/blob-store.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionAt } from '../quorum/replica-set.js';
import { findDeleted, type HideDeletedDeps } from '../read/hide-deleted.js';
import type { LocalReplica, Recording } from '../replica/local-replica.js';
import { type FetchBlobsDeps, fetchBlobs, findChunked } from './fetch-blobs.js';
import { type RepairBlobDeps, repairBlob } from './repair-blob.js';

/** How often a node checks for damaged replicas, and the backoff for those that no other replica could repair. */
export const damageCheckMilliseconds = 1000;
const damageRetryMilliseconds = { first: 5000, most: 600_000 } as const;

export interface DamagedReplicas {
  readonly damagedCount: number;
  /** In hash order. */
  listDamaged(options: ListOptions): Promise<Digest[]>;
}

export interface DamageRepairDeps extends FetchBlobsDeps, Pick<HideDeletedDeps, 'tombstones'> {
  readonly nodes: FetchBlobsDeps['nodes'] & HideDeletedDeps['nodes'];
  readonly map: ClusterMap;
  readonly staleMarks: RepairBlobDeps['staleMarks'] & HideDeletedDeps['staleMarks'];
  readonly local: FetchBlobsDeps['local'] & Pick<LocalReplica, 'record' | 'drop'>;
  readonly store: DamagedReplicas;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly random: Random;
  readonly tasks: TaskRunner;
}

export function repairDamage(deps: DamageRepairDeps): Task {
  const { map, store, clock, random, tasks } = deps;
  let left = { count: 0, failuresCount: 0, retryAt: 0 };
  const task = tasks.add({
    name: 'replica-repair',
    intervalMilliseconds: damageCheckMilliseconds,
    backlog: () => store.damagedCount,
    hasFailureCondition: true,
    isDue() {
      const { damagedCount } = store;
      left.count = Math.min(left.count, damagedCount);
      return map.isCurrent && (damagedCount > left.count || (damagedCount > 0 && clock.monotonic() >= left.retryAt));
    },
    run: (running) =>
      repairAll(deps, running).finally(() => {
        const failuresCount = store.damagedCount === 0 ? 0 : left.failuresCount + 1;
        const retryAt = clock.monotonic() + backoff(left.failuresCount, damageRetryMilliseconds, random);
        left = { count: store.damagedCount, failuresCount, retryAt };
      }),
  });
  task.wake();
  return task;
}

async function repairAll(deps: DamageRepairDeps, task: Task): Promise<void> {
  const limit = clusterLimits.comparisonWindowCountMax;
  for (let after: BlobHash | undefined; ;) {
    const damaged = await deps.store.listDamaged({ after, limit });
    for (const digest of damaged) {
      await repairOne(deps, digest, task.signal);
      task.progress();
    }
    if (damaged.length < limit) return;
    after = damaged.at(-1)?.hash;
  }
}

async function repairOne(deps: DamageRepairDeps, digest: Digest, signal: AbortSignal): Promise<void> {
  const { map, local } = deps;
  const { hash } = digest;
  const recording = local.record(partitionAt(map, hash).index);
  try {
    const isDeleted = (await findDeleted(deps, [hash])).size > 0;
    if (!isDeleted && (await repairRecord(deps, digest, recording, signal))) return;
    const isIntact = !isDeleted && (await repairBlob(deps, hash, signal)).isIntact;
    const { replicas, joining } = partitionAt(map, hash).partition;
    const isHandedOff = isIntact && ![...replicas, ...joining].includes(map.self);
    if (isDeleted || isHandedOff) await local.drop([hash], recording);
  } finally {
    recording.stop();
  }
}

/**
 * Returns true if the blob needs no repair from its bytes: either this node has fetched its chunked record, or all replicas
 * wait for a lost chunk. The check of claims clears their marks when that chunk is back.
 */
async function repairRecord(
  deps: DamageRepairDeps,
  digest: Digest,
  recording: Recording,
  signal: AbortSignal,
): Promise<boolean> {
  const { map, nodes } = deps;
  const { hash } = digest;
  const { replicas, joining, leaving } = partitionAt(map, hash).partition;
  if (![...replicas, ...joining].includes(map.self)) return false;
  const others = [...replicas, ...joining, ...leaving].filter((nodeId) => nodeId !== map.self && map.isUp(nodeId));
  const areChunked = await Promise.all(
    others.map(async (nodeId) => (await findChunked(deps, nodeId, [digest])).length > 0),
  );
  if (!areChunked.includes(true)) return false;
  try {
    const findOn = (options?: StatOptions) =>
      Promise.all(others.map(async (nodeId) => (await nodes.call(nodeId, (store) => store.stat([hash], options)))[0]));
    const [present, kept] = await Promise.all([findOn(), findOn({ intent: 'keep' })]);
    const holders = others.filter((_, at) => areChunked[at] && present[at] !== undefined);
    if (holders.length === 0) return !areChunked.includes(false);
    const standalone = new Set(kept.some((stat) => stat !== undefined) ? [hashKey(hash)] : []);
    const unthrottled = { ...deps, throttle: async () => {} };
    return (await fetchBlobs(unthrottled, [{ digest, holders }], { recording, standalone }, signal)).length > 0;
  } catch {
    throwIfCanceled(signal);
    return false;
  }
}
