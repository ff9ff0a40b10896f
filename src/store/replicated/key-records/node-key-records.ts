// The key record interface between nodes.

import type { BlobHash } from '../../../base/digest.js';
import type { KeyRecord } from '../../../base/key-record-store.js';

/** A cache key or alias that references a blob. */
export interface NeedingReference {
  readonly blob: BlobHash;
  readonly namespace: string;
  readonly key: string;
}

export interface NodeKeyRecords {
  /** As `KeyRecordStore.read`. */
  readNotes(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * Writes the records that are newer than the node's own. Fails with `conflict` if it is not a replica for one of
   * them.
   */
  mergeNotes(keyRecords: readonly KeyRecord[]): Promise<void>;
  /**
   * Returns the next page after `after`, in key order; an empty page is the end. A record with no bytes is either
   * damaged or only a cursor for the next page.
   */
  listNotes(after: BlobHash | undefined): Promise<KeyRecord[]>;
  /** Returns one reference on this node for each blob that has any. */
  findReferences(blobs: readonly BlobHash[]): Promise<NeedingReference[]>;
}
