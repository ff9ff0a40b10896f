// How a store keeps its blobs, as far as a copy needs to know. A form is only a hint: it may be outdated when it is used.

import { concurrently } from '../../base/async/concurrently.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { type CairnError, errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { storeLimits } from '../../base/limits/store.js';
import type { BufferScope } from '../../base/node/buffer-scope.js';
import type { BlobStore } from '../../base/store/blob-store.js';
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

/** The forms of a server of release 0.3.0, which sends no frames. Its manifests are known from its chunk claims. */
export function inferredForms(
  store: Pick<BlobStore, 'stat'>,
  claimedManifest: (hash: BlobHash) => Promise<Manifest | undefined>,
): StoredForms {
  return {
    async describe(digests) {
      const hashes = digests.map(({ hash }) => hash);
      const stats = await store.stat(hashes, { withoutChunks: true });
      return concurrently(digests, callLimits.batchConcurrencyMax, undefined, async ({ hash, size }, at) => {
        const isChunk = stats[at] === undefined;
        const manifest = isChunk || size <= storeLimits.packedBlobBytesMax ? undefined : await claimedManifest(hash);
        return { isCompressed: false, isChunk, manifest };
      });
    },
    readFrames: async (pieces) => pieces.map(() => undefined),
  };
}

/** Uses `fallback` if the server behind `forms` is of an older release. */
export function withFallback(forms: StoredForms, fallback: StoredForms): StoredForms {
  const call = <T>(request: (forms: StoredForms) => Promise<T>) =>
    request(forms).catch((error: unknown) => {
      if (errorCode(error) !== 'unimplemented') throw error;
      return request(fallback);
    });
  return {
    describe: (digests) => call((each) => each.describe(digests)),
    readFrames: (pieces) => call((each) => each.readFrames(pieces)),
  };
}
