// Repairs local blobs that a scrub, a read or startup has found damaged, by rewriting them from a good replica. Failed
// repairs are retried with exponential backoff. A damaged blob that was deleted or has moved away is dropped here:
// backfill and hand-off do not see it, because listings omit damaged blobs.

import { backoff } from '../../../base/async/backoff.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash, Digest } from '../../../base/digest.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { Random } from '../../../base/random.js';
import type { ListOptions } from '../../../base/store/blob-store.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionAt } from '../quorum/replica-set.js';
import { findDeleted, type HideDeletedDeps } from '../read/hide-deleted.js';
import type { LocalReplica } from '../replica/local-replica.js';
import { type RepairBlobDeps, repairBlob } from './repair-blob.js';

/** How often a node checks for damaged replicas, and the backoff for those that no other replica could repair. */
export const damageCheckMilliseconds = 1000;
const damageRetryMilliseconds = { first: 5000, most: 600_000 } as const;

export interface DamagedReplicas {
  readonly damagedCount: number;
  /** In hash order. */
  listDamaged(options: ListOptions): Promise<Digest[]>;
}

export interface DamageRepairDeps extends Pick<HideDeletedDeps, 'nodes' | 'tombstones'> {
  readonly map: ClusterMap;
  readonly staleMarks: RepairBlobDeps['staleMarks'] & HideDeletedDeps['staleMarks'];
  readonly local: Pick<LocalReplica, 'record' | 'drop'>;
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
  for (let after: BlobHash | undefined; ; ) {
    const damaged = await deps.store.listDamaged({ after, limit });
    for (const { hash } of damaged) {
      await repairOne(deps, hash, task.signal);
      task.progress();
    }
    if (damaged.length < limit) return;
    after = damaged.at(-1)?.hash;
  }
}

async function repairOne(deps: DamageRepairDeps, hash: BlobHash, signal: AbortSignal): Promise<void> {
  const { map, local } = deps;
  const recording = local.record(partitionAt(map, hash).index);
  try {
    const isDeleted = map.recordsDeletions && (await findDeleted(deps, [hash])).size > 0;
    const isIntact = !isDeleted && (await repairBlob(deps, hash, signal)).isIntact;
    const { replicas, joining } = partitionAt(map, hash).partition;
    const isHandedOff = isIntact && ![...replicas, ...joining].includes(map.self);
    if (isDeleted || isHandedOff) await local.drop([hash], recording);
  } finally {
    recording.stop();
  }
}
