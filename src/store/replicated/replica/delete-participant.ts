// A node's side of the two-phase delete (`delete/two-phase-delete.ts`).

import type { BlobHash } from '../../../base/digest.js';
import type { DeletionCause } from '../../../base/store/deletion-cause.js';

export interface DeleteParticipant {
  /** Hides the blobs from callers that would rely on them, until the commit. Returns the blobs that it refuses. */
  prepare(transaction: string, blobs: readonly BlobHash[], cause?: DeletionCause): Promise<BlobHash[]>;
  /** The vote: returns the blobs that this node's clients or writes in progress hold. Clients hold no standalone blob. */
  findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<BlobHash[]>;
  /** Deletes these blobs, and aborts the delete of the transaction's other blobs. */
  commit(transaction: string, unreachable: readonly BlobHash[]): Promise<CommitResult>;
}

/** A blob in neither list did not exist. */
export interface CommitResult {
  readonly deleted: readonly BlobHash[];
  /** Not deleted, because they were written again or the node has aborted the transaction. */
  readonly aborted: readonly BlobHash[];
}
