// Decides whether an under-replicated blob was deleted. It was only if both of these hold:
//   - It has a tombstone. Absence alone proves nothing, since a disk may have been rolled back.
//   - The replicas' responses show that it was not written again since (`quorum/replica-survey.ts`).
// Every other blob is kept and replicated again, including the remains of a failed write.
//
// The replicas are surveyed after the blob's writes and deletes in flight have ended. A blob on a leaving node that is
// not stale never counts as deleted: it may be a pre-existing blob, which that node is about to hand off.

import { allDone } from '../../../base/async/all-done.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, formatHash, hashKey } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import {
  isCurrent,
  lackingCountMin,
  type ReplicaSurveyDeps,
  readStates,
  surveyReplica,
  weighTombstone,
} from '../quorum/replica-survey.js';
import type { Tombstones } from '../quorum/tombstones.js';
import type { HeldBlob } from './compare-partition.js';

export interface DeletedBlobsDeps extends ReplicaSurveyDeps {
  readonly map: Pick<ClusterMap, 'self' | 'placement' | 'isStale'>;
  readonly tombstones: Pick<Tombstones, 'find'>;
  /** Whether this node's copy shows that a blob was stored again, after a tombstone of this revision. */
  readonly trustsCopy?: (revision: number) => boolean;
  /** Called for a blob that counts as stored again after its tombstone. A write that outlasted the delete looks the same. */
  readonly onKeptDespiteTombstone?: (hash: BlobHash) => void;
  /** Whether an unresponsive node is likely to return with its blobs. */
  isExpected(nodeId: string): boolean;
  /**
   * Resolves when every node uses this node's placement or a later one, and has finished its writes of these blobs that
   * were in flight by then. Takes at most `batchItemsCountMax` blobs. Fails with `unavailable` if an online node does
   * not respond.
   */
  writesSettled(blobs: readonly BlobHash[]): Promise<void>;
}

/** Blobs are identified by `hashKey`. */
export interface DeletedBlobs {
  readonly gone: ReadonlySet<string>;
  /** Blobs that must be replicated again, each with the current replicas that lack it. */
  readonly underReplicated: ReadonlyMap<string, readonly string[]>;
  /** Blobs that are neither dropped nor copied until a replica returns, with an error that names the replica. */
  readonly undecided: ReadonlyMap<string, CairnError>;
}

/** `read` are the nodes whose listings `blobs` was built from. */
export async function classifyBlobs(
  deps: DeletedBlobsDeps,
  partition: number,
  blobs: readonly HeldBlob[],
  read: readonly string[],
): Promise<DeletedBlobs> {
  const { map, tombstones, isExpected, writesSettled } = deps;
  const { replicas, leaving } = map.placement.partitions[partition]!;
  const asked = replicas.filter((nodeId) => read.includes(nodeId));
  const unread = replicas.filter((nodeId) => !read.includes(nodeId));
  const isDoubtful = ({ holders }: HeldBlob) => {
    const isStale = (nodeId: string) => map.isStale(nodeId, partition);
    if (holders.some((nodeId) => nodeId !== map.self && leaving.includes(nodeId) && !isStale(nodeId))) return false;
    const lackingCount = asked.filter((nodeId) => !holders.includes(nodeId)).length;
    const mayLackCount = lackingCount + (lackingCount > 0 && holders.every(isStale) ? unread.length : 0);
    return mayLackCount >= lackingCountMin({ replicas });
  };
  const hashes = blobs.filter(isDoubtful).map(({ digest }) => digest.hash);
  const found = {
    gone: new Set<string>(),
    underReplicated: new Map<string, readonly string[]>(),
    undecided: new Map<string, CairnError>(),
  };
  if (hashes.length === 0) return found;
  for (let at = 0; at < hashes.length; at += protocolLimits.batchItemsCountMax) {
    await writesSettled(hashes.slice(at, at + protocolLimits.batchItemsCountMax));
  }
  const [recorded, states] = await Promise.all([tombstones.find(hashes), readStates(deps, partition, asked)]);
  const awaited = unread.find(isExpected);
  const decide = async (hash: BlobHash) => {
    const key = hashKey(hash);
    const responses = await Promise.all(states.map((replica) => surveyReplica(deps, replica, hash)));
    const revision = recorded.get(key);
    const trusted = revision !== undefined && deps.trustsCopy?.(revision) ? map.self : undefined;
    const verdict = revision === undefined ? 'stored' : weighTombstone({ replicas }, responses, revision, trusted);
    if (verdict !== 'stored' && verdict !== 'deleted' && awaited !== undefined) {
      const message = `waiting for ${awaited} to confirm whether ${formatHash(hash)} was written again after its deletion`;
      found.undecided.set(key, new CairnError('unavailable', message));
    } else if (verdict === 'deleted' || verdict === 'probably deleted') {
      assert(revision !== undefined, 'only a blob with a tombstone counts as deleted');
      found.gone.add(key);
    } else {
      if (revision !== undefined) deps.onKeptDespiteTombstone?.(hash);
      if (responses.every(({ hasCopy }) => hasCopy)) return;
      const lacking = responses
        .filter((response) => isCurrent(response) && !response.hasCopy)
        .map(({ nodeId }) => nodeId);
      found.underReplicated.set(key, lacking);
    }
  };
  const semaphore = new Semaphore(clusterLimits.copiesConcurrencyMax);
  await allDone<unknown[]>(hashes.map((hash) => semaphore.run(() => decide(hash))));
  return found;
}
