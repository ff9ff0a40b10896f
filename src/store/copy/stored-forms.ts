// How a store keeps its blobs, as far as a copy needs to know. A form is only a hint: it may be outdated when it is used.

import type { Digest } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BufferScope } from '../../base/node/buffer-scope.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';

export interface StoredForm {
  readonly isCompressed: boolean;
  /** The server has cut this blob from a larger one. */
  readonly isChunk: boolean;
  /** Set if the blob is stored as chunks. */
  readonly manifest: Manifest | undefined;
  /** The chunked blob is marked as damaged, so its manifest may be that of another blob. */
  readonly isSuspect?: true;
}

/** The next `readBytesMax` bytes of a blob, or the rest of it. `start` is a multiple of that limit. */
export interface BlobPiece {
  readonly digest: Digest;
  readonly start: number;
}

/** One frame for each block; an error if they are unreadable; undefined if the blob is missing or not compressed. */
export type PieceFrames = readonly Uint8Array[] | CairnError | undefined;

export interface StoredForms {
  /** Returns a form for each blob, in order; undefined for a missing one. Takes at most `batchItemsCountMax` blobs. */
  describe(digests: readonly Digest[]): Promise<(StoredForm | undefined)[]>;
  /** The pieces must total at most `batchReadBytesMax`. The frames may be in memory from `buffers`. */
  readFrames(pieces: readonly BlobPiece[], buffers?: BufferScope): Promise<PieceFrames[]>;
}

export function pieceEnd({ digest, start }: BlobPiece): number {
  return Math.min(digest.size, start + storeLimits.readBytesMax);
}
