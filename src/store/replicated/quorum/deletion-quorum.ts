// The delete quorum: a majority of the blob's replicas, plus every node that still has pre-existing blobs. If such a
// node missed the delete, it would treat its copy as not yet replicated, and resurrect the blob.

import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority, partitionOf } from '../placement/placement.js';
import { tooFew } from './write-outcome.js';

type Quorum = Pick<ClusterMap, 'placement' | 'withPreexistingBlobs'>;

export function canDelete(
  { placement, withPreexistingBlobs }: Quorum,
  blob: BlobHash,
  takesPart: (nodeId: string) => boolean,
): boolean {
  const partition = placement.partitions[partitionOf(placement, blob)]!;
  return partition.replicas.filter(takesPart).length >= majority(partition) && withPreexistingBlobs.every(takesPart);
}

export function refusalToDelete(
  { placement, withPreexistingBlobs }: Quorum,
  blob: BlobHash,
  takesPart: (nodeId: string) => boolean,
): CairnError {
  const partition = placement.partitions[partitionOf(placement, blob)]!;
  const count = partition.replicas.filter(takesPart).length;
  if (count < majority(partition)) return tooFew(count, partition);
  const missing = withPreexistingBlobs.filter((nodeId) => !takesPart(nodeId)).join(', ');
  return new CairnError(
    'unavailable',
    `${missing} is unreachable and still has blobs from before it joined: deletes are refused until it returns or is replaced`,
  );
}
