// What a sweep asks of each node.

import type { DeletionCause } from '../../../base/deletion-cause.js';
import type { BlobHash } from '../../../base/digest.js';

export interface DeleteParticipant {
  /** Has blobs count as missing for whoever would rely on them, until `endSweep`. Returns those that have to stay. */
  condemn(sweep: string, blobs: readonly BlobHash[], cause?: DeletionCause): Promise<BlobHash[]>;
  /** Those of the blobs that clients of this node hold, or that work under way on it needs. */
  findHeld(blobs: readonly BlobHash[]): Promise<BlobHash[]>;
  /** Deletes these blobs, and spares the others that the sweep has condemned. */
  endSweep(sweep: string, unneeded: readonly BlobHash[]): Promise<SweptBlobs>;
}

/** Blobs that are in neither list were absent. */
export interface SweptBlobs {
  readonly deleted: readonly BlobHash[];
  /** They have been stored again, or the node has forgotten the sweep. */
  readonly spared: readonly BlobHash[];
}
