// The calls from a worker to the main thread of a server on a bucket, besides `CommonCalls`. The main thread has the
// session, the index, the cache's page table and the object store's client. Calls must arrive in the order of sending.
//
// Some calls make the main thread hold a resource, under an id that the worker chooses. The worker must release each id
// once, unless its call has failed.

import type { BlobHash } from '../../../base/digest.js';
import type { ErrorCode } from '../../../base/errors.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../../base/store/key-record-store.js';
import type { WorkerStoreDeps } from '../../cas/worker-store.js';
import type { RecordLocation } from '../blob-reader.js';
import type { FindRecords } from '../locate-chunks.js';
import type { SharedCache } from '../read-cache/object-cache.js';
import type { Extent, Piece } from '../read-cache/read-cache.js';

/** What a worker needs to open its side of the store. */
export type SharedBucket = WorkerStoreDeps['shared'] & { readonly cache: SharedCache };

export interface OpenedRecord extends RecordLocation {
  /** The pieces of `firstExtentOf`, which save a small blob its second call. */
  readonly pieces: readonly Piece[];
}

export interface BucketCalls extends Pick<BlobStore, 'stat'> {
  /**
   * Holds the read watermark under `id`, and the pieces under `loanId`. Holds nothing for a missing blob. `isChunk` opens
   * like `SessionStore.openStored`.
   */
  open(id: number, loanId: number, hash: BlobHash, isChunk: boolean): Promise<OpenedRecord | undefined>;
  /** Opens and closes the blob, which records the damage and throws if its record is unreadable. */
  checkRecord(hash: BlobHash): Promise<void>;
  /** Reports an open blob as damaged. Rejects with the error for the reader. */
  damaged(id: number, code: ErrorCode, message: string): Promise<never>;
  readonly findRecords: FindRecords;
  /** See `Lender`. */
  lend(id: number, extent: Extent, recordEnd?: number): Promise<readonly Piece[]>;
  /** See `ReadCache`. Resolves when the requests have ended. The worker may release the pins before that. */
  prefetch(id: number, extent: Extent): Promise<void>;
  forget(name: string): void;
  release(id: number): void;
  readonly readKeyRecords: KeyRecordStore['read'];
  readonly keepKeyRecords: KeyRecordStore['keep'];
}
