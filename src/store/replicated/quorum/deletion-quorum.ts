// Which nodes a deletion needs: a majority of the blob's replicas, as a write does, and every node that still brings blobs from before it
// joined the others. That one would take the blob for something that they have yet to get, and bring it back.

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

/** Says why the blob cannot be deleted with these nodes alone. */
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
    `${missing} cannot be reached, and still brings blobs from before it joined: nothing is deleted until it is back, or replaced`,
  );
}
