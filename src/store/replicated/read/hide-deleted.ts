// Hides a deleted blob from readers when they find it on a stale replica that missed the delete. Readers try current
// replicas first, so this case is rare enough to afford a metadata lookup.

import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, emptyDigest, hashesEqual, hashKey } from '../../../base/digest.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { isUnreachable } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import {
  type ReplicaState,
  type ReplicaSurveyDeps,
  readStates,
  surveyReplica,
  weighTombstone,
} from '../quorum/replica-survey.js';
import type { Tombstones } from '../quorum/tombstones.js';

export interface HideDeletedDeps extends ReplicaSurveyDeps {
  readonly map: Pick<ClusterMap, 'placement' | 'isStale' | 'isCurrent' | 'isUp' | 'withPreexistingBlobs'>;
  readonly tombstones: Pick<Tombstones, 'find'>;
}

interface FoundReplica {
  readonly hash: BlobHash;
  readonly nodeId: string;
}

/** Whether this copy may have survived a delete of its blob. Uses only the local map. */
export function isStaleCopy({ map }: Pick<HideDeletedDeps, 'map'>, { hash, nodeId }: FoundReplica): boolean {
  if (!map.isStale(nodeId, partitionOf(map.placement, hash))) return false;
  return !map.withPreexistingBlobs.includes(nodeId) && !hashesEqual(hash, emptyDigest.hash);
}

/** Returns the `hashKey` of each deleted blob. Calls `onUndecided` if an outage may have hidden one. */
export async function findDeleted(
  deps: HideDeletedDeps,
  hashes: readonly BlobHash[],
  onUndecided = () => {},
): Promise<ReadonlySet<string>> {
  const { map, tombstones } = deps;
  const { placement } = map;
  const deleted = new Set<string>();
  const giveUp = (error: unknown) => {
    onUndecided();
    return ignoreUnreachable(error);
  };
  if (!map.isCurrent) {
    onUndecided();
    return deleted;
  }
  const recorded = new Map<string, number>(await tombstones.find(hashes).catch(giveUp));
  const statesOf = new Map<number, Promise<ReplicaState[]>>();
  const check = async (hash: BlobHash) => {
    const index = partitionOf(placement, hash);
    const partition = placement.partitions[index]!;
    const asked = partition.replicas.filter((nodeId) => map.isUp(nodeId));
    if (!statesOf.has(index)) statesOf.set(index, readStates(deps, index, asked));
    const states = await statesOf.get(index)!;
    const responses = await Promise.all(
      states.map((replica) => surveyReplica(deps, replica, hash).catch(ignoreUnreachable)),
    );
    const verdict = weighTombstone(partition, responses.flat(), recorded.get(hashKey(hash))!);
    if (verdict === 'deleted' || verdict === 'probably deleted') deleted.add(hashKey(hash));
    else if (verdict === 'unknown') onUndecided();
  };
  const semaphore = new Semaphore(clusterLimits.copiesConcurrencyMax);
  const doubtful = hashes.filter((hash) => recorded.has(hashKey(hash)));
  await Promise.all(doubtful.map((hash) => semaphore.run(() => check(hash)).catch(giveUp)));
  return deleted;
}

function ignoreUnreachable(error: unknown): [] {
  if (!isUnreachable(error)) throw error;
  return [];
}
