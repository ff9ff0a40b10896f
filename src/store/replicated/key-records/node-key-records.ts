// What nodes ask of each other's notes.

import type { BlobHash } from '../../../base/digest.js';
import type { KeyRecord } from '../../../base/key-record-store.js';

/** A reference that needs a blob. */
export interface NeedingReference {
  readonly blob: BlobHash;
  readonly namespace: string;
  readonly key: string;
}

export interface NodeKeyRecords {
  /** As `KeyRecordStore.read`. */
  readNotes(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]>;
  /** Writes those notes that win over what the node has. `conflict` when it does not keep one of them. */
  mergeNotes(keyRecords: readonly KeyRecord[]): Promise<void>;
  /**
   * In order of keys, from behind `after`; none mean the end. Empty ones say nothing: they are damaged, or only tell how far the node has
   * looked.
   */
  listNotes(after: BlobHash | undefined): Promise<KeyRecord[]>;
  /** For each of the blobs that the node's references need, one of these. */
  findReferences(blobs: readonly BlobHash[]): Promise<NeedingReference[]>;
}
