// What a copy writes to. A target verifies the bytes that it receives against their digest, and trusts the source's manifests.

import { concurrently } from '../../base/async/concurrently.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobStore, Collectable, NamedBlob, WriteOptions } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';

/** Compressed blobs of one batch that are written concurrently. They share a group commit. */
const framedWritesConcurrencyMax = 128;

/** A blob as one zstd frame for each block. */
export interface FramedBlob {
  readonly digest: Digest;
  readonly frames: readonly Uint8Array[];
}

/**
 * Checks a manifest, claims its chunks, and then writes the record. Throws `corrupt` or `conflict` if a chunk is missing.
 * If the manifest `isSuspect`, it hashes the whole blob first.
 */
export type StoreChunked = (
  digest: Digest,
  manifest: Manifest,
  options: Pick<WriteOptions, 'collectable' | 'signal'> & { readonly isSuspect?: true | undefined },
) => Promise<void>;

export interface CopyTarget extends Pick<BlobStore, 'stat' | 'write' | 'writeMany'> {
  /** Present if the target takes frames, also in `write`. Throws the first error. */
  readonly writeFramed?:
    | ((blobs: readonly FramedBlob[], collectable: Collectable | undefined) => Promise<void>)
    | undefined;
  /** Present if the target shares chunks. */
  readonly storeChunked?: StoreChunked | undefined;
  /** The target is a replica, which finds its chunks in the same cluster as the source. */
  readonly hasChunks?: true;
}

/** `CopyTarget.writeFramed` for a store in this process. */
export async function writeFramed(
  store: Pick<BlobStore, 'write'>,
  blobs: readonly FramedBlob[],
  collectable: Collectable | undefined,
): Promise<void> {
  async function* streamOf({ frames }: FramedBlob) {
    yield* frames;
  }
  await concurrently(blobs, framedWritesConcurrencyMax, undefined, (blob) =>
    store.write(streamOf(blob), { expect: blob.digest, collectable, isFrames: true }),
  );
}

/** Writes in-memory blobs in one batch, and throws the first error among the results. */
export async function storeAll(
  store: Pick<BlobStore, 'writeMany'>,
  blobs: readonly NamedBlob[],
  collectable: Collectable | undefined,
): Promise<void> {
  for (const outcome of await store.writeMany(blobs, { collectable })) if (outcome instanceof CairnError) throw outcome;
}
