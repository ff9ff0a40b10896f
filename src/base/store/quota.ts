// The interfaces through which a store with a size limit consults its evictor.

import type { BlobHash } from '../digest.js';

export interface Quota {
  /** The store's size limit. */
  readonly bytesMax: number;
  /** Protects a blob from eviction for a while. Call it synchronously with the lookup that finds the blob. */
  want(hash: BlobHash): void;
  /** Whether a blob must be retained. Called once the blob is hidden from lookups, so it cannot race with `want`. */
  isWanted(hash: BlobHash): boolean;
  /** Whether `bytes` fit beside the writes that are in flight or wait for eviction. */
  hasSpace(bytes: number): boolean;
  /** Reserves space for a blob that is about to be written. Throws `no_space` if it does not fit. */
  take(bytes: number): void;
  /**
   * Like `take`, but waits in a queue while eviction can help. Must not be awaited within a commit, because eviction
   * waits for commits.
   */
  takeAfterEviction(bytes: number): Promise<void>;
  /** Releases a reservation after the write has succeeded or failed. */
  settle(bytes: number): void;
  /** Whether dead records occupy space that is needed, so that compaction is urgent. */
  readonly isCrowded: boolean;
  /** Whether writes wait although nothing is left to evict, so that only compaction can make space for them. */
  readonly isExhausted: boolean;
  /** Call this when compaction has removed a segment. */
  onSpaceFreed(): void;
}

/** Frees the disk for an upload: a cache evicts blobs, and a store compacts its log. */
export interface DiskReclaimer {
  /** The largest upload for which it can free the disk. */
  capacityBytes(): Promise<number>;
  /** Works until the disk has this much free space, or gives up. */
  makeFree(bytes: number): Promise<void>;
}
