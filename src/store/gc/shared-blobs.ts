// Blobs that several servers have, each with clients of its own, as the one that deletes some of them sees it: first they are condemned,
// then it looks once more at what is needed, in a new epoch, and then those that nothing needs go.

import type { DeletionCause } from '../../base/deletion-cause.js';
import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type { DeletionEpoch } from './deletion-epoch.js';

export interface SharedBlobs {
  /** Whether blobs that somebody has ordered to go are condemned, too. Otherwise the store deletes them by itself. */
  readonly takesOrders: boolean;
  /** Why some of the blobs cannot be deleted at present, by `hashKey`, as far as that is known without asking other servers. */
  refusals?(blobs: readonly BlobHash[]): ReadonlyMap<string, CairnError>;
  /** Has blobs count as missing for everybody who would rely on them. */
  condemn(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete>;
}

export interface PreparedDelete {
  /** Those that nobody relies on by now. */
  readonly blobs: readonly BlobHash[];
  /** The same as `refusals` for what has turned out since. */
  readonly refused?: ReadonlyMap<string, CairnError>;
  /** Deletes these, and spares all others. Blobs that it names in neither list were absent. */
  end(unneeded: readonly BlobHash[]): Promise<DeletedBlobs>;
}

export interface DeletedBlobs {
  readonly deleted: readonly BlobHash[];
  /** They have been stored again, or too few servers have answered. */
  readonly spared: readonly BlobHash[];
}

/** `look` tells which of the blobs no root needs. A root that it does not see is not stored without another look at its blobs. */
export async function deleteCondemned(
  epoch: DeletionEpoch,
  condemned: PreparedDelete,
  look: (blobs: readonly BlobHash[]) => Promise<readonly BlobHash[]>,
): Promise<DeletedBlobs> {
  let unneeded: readonly BlobHash[] = [];
  try {
    if (condemned.blobs.length > 0) {
      await epoch.begin();
      unneeded = await look(condemned.blobs);
    }
  } catch (error) {
    await condemned.end([]);
    throw error;
  }
  return condemned.end(unneeded);
}
