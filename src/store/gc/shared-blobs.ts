// Two-phase delete of blobs that several servers share, as the deleting server drives it. `store/replicated` and
// `store/bucket` each implement the interface.
//   1. Prepare: the servers hide the blobs from callers that would rely on them, and vote against blobs in use.
//   2. The deleter advances the epoch (`deletion-epoch.ts`) and checks reachability again.
//   3. Commit: the blobs that are still unreachable are deleted. The delete of the others is aborted.

import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type { DeletionCause } from '../../base/store/deletion-cause.js';
import type { DeletionEpoch } from './deletion-epoch.js';

export interface SharedBlobs {
  /** Whether explicit deletes use the protocol too. If false, they are passed to the store's own `delete`. */
  readonly preparesExplicitDeletes: boolean;
  /** The blobs that cannot be deleted now, by `hashKey`, as far as that is known without contacting other servers. */
  refusals?(blobs: readonly BlobHash[]): ReadonlyMap<string, CairnError>;
  /** Hides the blobs from every caller that would rely on them, until the result is committed. */
  prepare(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete>;
}

export interface PreparedDelete {
  /** The prepared blobs, which no client relies on. */
  readonly blobs: readonly BlobHash[];
  /** Like `refusals`, for the obstacles that were found while preparing. */
  readonly refused?: ReadonlyMap<string, CairnError>;
  /** Deletes these blobs and aborts the rest; `commit([])` aborts all. Absent blobs are in neither result list. */
  commit(unreachable: readonly BlobHash[]): Promise<DeletedBlobs>;
}

export interface DeletedBlobs {
  readonly deleted: readonly BlobHash[];
  /** Not deleted, because they were written again or too few servers responded. */
  readonly aborted: readonly BlobHash[];
}

/** Steps 2 and 3. If `findUnreachable` misses a concurrent root, the new epoch makes its writer check again. */
export async function commitUnreachable(
  epoch: DeletionEpoch,
  prepared: PreparedDelete,
  findUnreachable: (blobs: readonly BlobHash[]) => Promise<readonly BlobHash[]>,
): Promise<DeletedBlobs> {
  let unreachable: readonly BlobHash[] = [];
  try {
    if (prepared.blobs.length > 0) {
      await epoch.advance();
      unreachable = await findUnreachable(prepared.blobs);
    }
  } catch (error) {
    await prepared.commit([]);
    throw error;
  }
  return prepared.commit(unreachable);
}
