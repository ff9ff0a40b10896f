// Keeps readers from seeing a deleted blob on a node that missed its deletion and has yet to catch up. Readers try current replicas
// first, so a copy that they find on a stale node is rare, and worth a look at the metadata.

import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, emptyDigest, hashesEqual, hashKey } from '../../../base/digest.js';
import { limits } from '../../../base/limits.js';
import { isSilence } from '../peers/node-stores.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import {
  askReplica,
  type ReplicaState,
  type ReplicaSurveyDeps,
  readStates,
  weighTombstone,
} from '../quorum/replica-survey.js';
import type { Tombstones } from '../quorum/tombstones.js';

export interface StaleCopiesDeps extends ReplicaSurveyDeps {
  readonly map: Pick<ClusterMap, 'placement' | 'isBehind' | 'isCurrent' | 'isUp' | 'withOldBlobs'>;
  readonly tombstones: Pick<Tombstones, 'find'>;
}

interface FoundCopy {
  readonly hash: BlobHash;
  readonly nodeId: string;
}

/** Whether the copy may have outlived the deletion of its blob. Asks no other node. */
export function isStaleCopy({ map }: Pick<StaleCopiesDeps, 'map'>, { hash, nodeId }: FoundCopy): boolean {
  if (!map.isBehind(nodeId, partitionOf(map.placement, hash))) return false;
  return !map.withOldBlobs.includes(nodeId) && !hashesEqual(hash, emptyDigest.hash);
}

/** The `hashKey` of each of these blobs that was deleted. None if the metadata cannot be reached: the copies are then served. */
export async function findDeleted(deps: StaleCopiesDeps, hashes: readonly BlobHash[]): Promise<ReadonlySet<string>> {
  const { map, tombstones } = deps;
  const { placement } = map;
  const deleted = new Set<string>();
  if (!map.isCurrent) return deleted;
  const recorded = new Map<string, number>(await tombstones.find(hashes).catch(ifSilent));
  const statesOf = new Map<number, Promise<ReplicaState[]>>();
  const check = async (hash: BlobHash) => {
    const index = partitionOf(placement, hash);
    const group = placement.groups[index]!;
    const asked = group.replicas.filter((nodeId) => map.isUp(nodeId));
    if (!statesOf.has(index)) statesOf.set(index, readStates(deps, index, asked));
    const states = await statesOf.get(index)!;
    const answers = await Promise.all(states.map((replica) => askReplica(deps, replica, hash).catch(ifSilent)));
    const verdict = weighTombstone(group, answers.flat(), recorded.get(hashKey(hash))!);
    if (verdict === 'deleted' || verdict === 'probably deleted') deleted.add(hashKey(hash));
  };
  const places = new Semaphore(limits.copiesConcurrencyMax);
  const doubtful = hashes.filter((hash) => recorded.has(hashKey(hash)));
  await Promise.all(doubtful.map((hash) => places.run(() => check(hash)).catch(ifSilent)));
  return deleted;
}

function ifSilent(error: unknown): [] {
  if (!isSilence(error)) throw error;
  return [];
}
