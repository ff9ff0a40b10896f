// The interface through which the quotas of a cache learn how much space blobs take.

import type { BlobHash, Digest } from '../digest.js';

/** A blob, and the bytes with which it counts. */
export interface SizedBlob {
  readonly hash: BlobHash;
  readonly size: number;
}

/** Measures blobs as they are stored. */
export interface BlobSizes {
  /** An upper bound if the blob shares its chunks. */
  sizeOf(blob: Digest): number;
  /** The blobs and their chunks, each once. */
  partsOf(blobs: readonly Digest[]): Promise<readonly SizedBlob[]>;
}
