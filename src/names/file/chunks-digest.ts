// The check of a file that keeps stored chunks, whose bytes the server has not all seen.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { type Digest, toDigest } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { checkExpected } from '../../base/store/expected-blob.js';
import type { ManifestBuilder } from '../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { createHasher } from '../../lib/blake3/hasher.js';

/** Throws `digest_mismatch` unless `expected` has the size of these chunks, and the BLAKE3 hash of their concatenated hashes. */
export async function checkChunksDigest(
  store: BlobStore,
  { stored, open }: Pick<ManifestBuilder['soFar'], 'stored' | 'open'>,
  expected: Digest,
  signal?: AbortSignal,
): Promise<void> {
  const hasher = createHasher();
  let size = 0;
  try {
    for (const chunks of [...stored.map((manifest) => new ManifestReader(store, manifest).chunksFrom(0)), open]) {
      for await (const { digest } of chunks) {
        throwIfCanceled(signal);
        hasher.update(digest.hash);
        size += digest.size;
      }
    }
  } catch (error) {
    hasher.discard();
    throw error;
  }
  checkExpected(expected, toDigest(hasher.digest().hash, size));
}
