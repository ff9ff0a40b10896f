// Decides about blobs that too few replicas have. Such a blob is gone only if both are true:
//   - it has a tombstone. Absence alone proves nothing, since a disk may have gone back in time;
//   - the replicas' answers show that it was not stored again since (`replica-survey.ts`).
// Every other blob is kept and replicated again, also what a failed write has left behind.
//
// Writes and deletions of the blob that are in flight end before the replicas are asked. A blob on a leaving node that is not stale is
// never gone: that node may have brought it along, and hands it off.

import { allDone } from '../../../base/async/all-done.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, formatHash, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import {
  askReplica,
  isCurrent,
  lackersMin,
  type ReplicaSurveyDeps,
  readStates,
  weighTombstone,
} from '../quorum/replica-survey.js';
import type { Tombstones } from '../quorum/tombstones.js';
import type { HeldBlob } from './compare-partition.js';

export interface GoneBlobsDeps extends ReplicaSurveyDeps {
  readonly map: Pick<ClusterMap, 'self' | 'placement' | 'isBehind'>;
  readonly tombstones: Pick<Tombstones, 'find'>;
  /** Whether a node that does not answer is likely to come back with its blobs. */
  isExpected(nodeId: string): boolean;
  /**
   * Resolves when all nodes go by the placement that this one knows, or a later one, and no write of these blobs is under way any more
   * that was then. They are at most `batchItemsCountMax`. `unavailable` when a node does not answer that should.
   */
  writesSettled(blobs: readonly BlobHash[]): Promise<void>;
}

/** Blobs are named by `hashKey`. */
export interface GoneBlobs {
  readonly gone: ReadonlySet<string>;
  /** Blobs that stay although too few replicas have them, each with the current replicas that lack it. */
  readonly underReplicated: ReadonlyMap<string, readonly string[]>;
  /** Blobs that are neither dropped nor copied until a replica is back, each with an `unavailable` error that names the replica. */
  readonly undecided: ReadonlyMap<string, CairnError>;
}

/** `read` names the nodes whose lists are known. */
export async function findGone(
  deps: GoneBlobsDeps,
  group: number,
  blobs: readonly HeldBlob[],
  read: readonly string[],
): Promise<GoneBlobs> {
  const { map, tombstones, isExpected, writesSettled } = deps;
  const { replicas, leaving } = map.placement.groups[group]!;
  const asked = replicas.filter((nodeId) => read.includes(nodeId));
  const unread = replicas.filter((nodeId) => !read.includes(nodeId));
  const isDoubtful = ({ holders }: HeldBlob) => {
    const isStale = (nodeId: string) => map.isBehind(nodeId, group);
    if (holders.some((nodeId) => nodeId !== map.self && leaving.includes(nodeId) && !isStale(nodeId))) return false;
    const lackersCount = asked.filter((nodeId) => !holders.includes(nodeId)).length;
    const mayLackCount = lackersCount + (lackersCount > 0 && holders.every(isStale) ? unread.length : 0);
    return mayLackCount >= lackersMin({ replicas });
  };
  const hashes = blobs.filter(isDoubtful).map(({ digest }) => digest.hash);
  const found = {
    gone: new Set<string>(),
    underReplicated: new Map<string, readonly string[]>(),
    undecided: new Map<string, CairnError>(),
  };
  if (hashes.length === 0) return found;
  for (let at = 0; at < hashes.length; at += limits.batchItemsCountMax) {
    await writesSettled(hashes.slice(at, at + limits.batchItemsCountMax));
  }
  const [recorded, states] = await Promise.all([tombstones.find(hashes), readStates(deps, group, asked)]);
  const awaited = unread.find(isExpected);
  const decide = async (hash: BlobHash) => {
    const key = hashKey(hash);
    const answers = await Promise.all(states.map((replica) => askReplica(deps, replica, hash)));
    const revision = recorded.get(key);
    const verdict = revision === undefined ? 'stored' : weighTombstone({ replicas }, answers, revision);
    if (verdict !== 'stored' && verdict !== 'deleted' && awaited !== undefined) {
      const message = `${awaited} has to say whether ${formatHash(hash)} was stored again after its deletion`;
      found.undecided.set(key, new CairnError('unavailable', message));
    } else if (verdict === 'deleted' || verdict === 'probably deleted') {
      found.gone.add(key);
    } else if (answers.some(({ hasCopy }) => !hasCopy)) {
      const lackers = answers.filter((answer) => isCurrent(answer) && !answer.hasCopy).map(({ nodeId }) => nodeId);
      found.underReplicated.set(key, lackers);
    }
  };
  const places = new Semaphore(limits.copiesConcurrencyMax);
  await allDone<unknown[]>(hashes.map((hash) => places.run(() => decide(hash))));
  return found;
}
