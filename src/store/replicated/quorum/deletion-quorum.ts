// The delete quorum: a majority of the blob's replicas, plus every node that still has pre-existing blobs. If such a
// node missed the delete, it would treat its copy as not yet replicated, and resurrect the blob.

import type { BlobHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { majority, partitionOf } from '../placement/placement.js';
import { tooFew } from './write-outcome.js';

type Quorum = Pick<ClusterMap, 'placement' | 'withOldBlobs'>;

export function canDelete(
  { placement, withOldBlobs }: Quorum,
  blob: BlobHash,
  takesPart: (nodeId: string) => boolean,
): boolean {
  const group = placement.groups[partitionOf(placement, blob)]!;
  return group.replicas.filter(takesPart).length >= majority(group) && withOldBlobs.every(takesPart);
}

export function refusalToDelete(
  { placement, withOldBlobs }: Quorum,
  blob: BlobHash,
  takesPart: (nodeId: string) => boolean,
): CairnError {
  const group = placement.groups[partitionOf(placement, blob)]!;
  const count = group.replicas.filter(takesPart).length;
  if (count < majority(group)) return tooFew(count, group);
  const missing = withOldBlobs.filter((nodeId) => !takesPart(nodeId)).join(', ');
  return new CairnError(
    'unavailable',
    `${missing} is unreachable and still has blobs from before it joined: deletes are refused until it returns or is replaced`,
  );
}
