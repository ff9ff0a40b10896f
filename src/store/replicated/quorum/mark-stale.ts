// Before a write is acknowledged, every replica that missed it is marked stale.

import type { BlobHash } from '../../../base/digest.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';
import { missedBy, partitionAt } from './replica-set.js';

export interface MarkStaleDeps {
  readonly map: Pick<ClusterMap, 'placement'>;
  readonly staleMarks: Pick<StaleMarks, 'mark'>;
}

export interface Written {
  readonly hash: BlobHash;
  readonly done: { has(nodeId: string): boolean };
}

/** Returns for each write whether a majority of the current replicas has it, so that it may be acknowledged. */
export async function markStale({ map, staleMarks }: MarkStaleDeps, written: readonly Written[]): Promise<boolean[]> {
  let haveQuorum: boolean[] = [];
  await staleMarks.mark(() => {
    haveQuorum = written.map(({ hash, done }) => {
      const { partition } = partitionAt(map, hash);
      return partition.replicas.filter((nodeId) => done.has(nodeId)).length >= majority(partition);
    });
    return written.flatMap(({ hash, done }) => missedBy(map, hash, done, 'write'));
  });
  return haveQuorum;
}

/**
 * A late write may end after a delete of its blob, or a late delete after a write, and after the backfill that cleared its
 * mark. Another backfill then undoes it. If the mark cannot be written, anti-entropy does that.
 */
export function markAfterLateChange(deps: MarkStaleDeps, nodeId: string, hashes: readonly BlobHash[]): void {
  const done = { has: (other: string) => other !== nodeId };
  deps.staleMarks.mark(() => hashes.flatMap((hash) => missedBy(deps.map, hash, done, 'write'))).catch(() => {});
}
