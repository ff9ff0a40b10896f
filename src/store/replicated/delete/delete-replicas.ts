// Quorum delete without a prepare phase, for forced deletes and other callers that need no vote. Tombstones are written
// first. A replica that misses the delete is marked stale before the delete is acknowledged.

import type { BlobHash } from '../../../base/digest.js';
import type { DeleteOptions } from '../../../base/store/blob-store.js';
import { throwIfCutOff } from '../placement/cluster-map.js';
import { canDelete, refusalToDelete } from '../quorum/deletion-quorum.js';
import { markAfterLateChange } from '../quorum/mark-stale.js';
import { queryReplicas } from '../quorum/query-replicas.js';
import { missedBy, partitionAt, verdictBeforeMarking } from '../quorum/replica-set.js';
import type { QuorumWriteDeps } from '../write/write-quorum.js';

/** Deletes nothing if it is known in advance that no quorum is reachable. */
export function deleteReplicas(
  deps: QuorumWriteDeps,
  hashes: readonly BlobHash[],
  options: DeleteOptions = {},
): Promise<boolean[]> {
  return deps.changes.add(hashes, deleteOnAll(deps, hashes, options));
}

async function deleteOnAll(
  deps: QuorumWriteDeps,
  hashes: readonly BlobHash[],
  options: DeleteOptions,
): Promise<boolean[]> {
  const { map, staleMarks, tombstones } = deps;
  throwIfCutOff(map);
  // If a collectable blob reappears, GC deletes it again.
  const withPreexistingBlobs = options.collectableOnly ? [] : map.withPreexistingBlobs;
  const isUp = (nodeId: string) => map.isUp(nodeId);
  const known = { placement: map.placement, withPreexistingBlobs };
  for (const hash of hashes) if (!canDelete(known, hash, isUp)) throw refusalToDelete(known, hash, isUp);
  const kind = options.collectableOnly ? 'collected' : 'deleted';
  await tombstones.record(hashes, kind);
  const { placement } = map;
  const quorum = { placement, withPreexistingBlobs };
  const holdersIn = (index: number) => {
    const { replicas, joining, leaving } = placement.partitions[index]!;
    return [...new Set([...replicas, ...joining, ...leaving, ...withPreexistingBlobs])];
  };
  let isLate = false;
  const responses = await queryReplicas(
    deps,
    hashes,
    holdersIn,
    (store, some, nodeId) =>
      store.delete(some, options).finally(() => {
        if (isLate) markAfterLateChange(deps, nodeId, some);
      }),
    ({ unresponsive }, at) => {
      const isEnough = canDelete(quorum, hashes[at]!, (nodeId) => !unresponsive.has(nodeId));
      return isEnough ? verdictBeforeMarking(deps, unresponsive) : 'open';
    },
    { lag: deps.nodes.lag },
  );
  isLate = true;
  const reached = responses.map(({ unresponsive }, at) => {
    const asked = holdersIn(partitionAt({ placement }, hashes[at]!).index);
    return new Set(asked.filter((nodeId) => !unresponsive.has(nodeId)));
  });
  const isGone = (at: number) => canDelete(quorum, hashes[at]!, (nodeId) => reached[at]!.has(nodeId));
  // If the delete has no quorum, the replicas that applied it must fetch the blob again.
  await staleMarks.mark(() =>
    reached.flatMap((done, at) => missedBy(map, hashes[at]!, isGone(at) ? done : new Set(), 'deletion')),
  );
  const missed = hashes.filter((hash, at) => isGone(at) && missedBy(map, hash, reached[at]!, 'deletion').length > 0);
  await tombstones.record(missed, kind);
  for (const [at, hash] of hashes.entries()) {
    if (!isGone(at)) throw refusalToDelete(quorum, hash, (nodeId) => reached[at]!.has(nodeId));
  }
  return responses.map(({ values }) => values.includes(true));
}
