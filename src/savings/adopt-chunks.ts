// Gives this store the chunked record of a blob, once its chunks can be read here. The claim comes
// first, so that the chunks stay from their verification on. After a failure the caller must release it.
//
// A new record trusts that its manifest belongs to the blob, so the manifest must come from a store or an admin. The whole
// blob is hashed only if the source has marked it as damaged, or if the record replaces a good copy, or a record whose damage
// no lost chunk explains.

import { throwIfCanceled, yieldTurn } from '../base/async/interruptible.js';
import { type Digest, formatHash, hashesEqual, hashKey } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { refuseMissingChunks } from '../names/file/missing-chunks.js';
import type { ChunkedWrite } from '../store/cas/encoding/encodable-store.js';
import { refuseMissing, verifyChunks } from './check-chunked.js';
import type { ChunkClaims } from './chunk-claims.js';
import type { SavingsBackend } from './savings-backend.js';

export interface AdoptChunksDeps {
  readonly backend: Pick<SavingsBackend, 'store' | 'chunks'>;
  readonly claims: ChunkClaims;
  /** All blobs of the deployment, through the delete guard. */
  readonly store: Pick<BlobStore, 'stat' | 'open' | 'write'>;
}

export interface AdoptOptions extends Omit<ChunkedWrite, 'writer'> {
  /** The caller has checked the manifest and its chunks, and holds them. */
  readonly isVerified?: true | undefined;
  /** See `StoredForm.isSuspect`. */
  readonly isSuspect?: true | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Returns what `storeChunked` does. Throws `conflict` or `corrupt` if a chunk is missing, and `corrupt` if a check fails. */
export async function adoptChunks(
  { backend, claims, store }: AdoptChunksDeps,
  digest: Digest,
  manifest: Manifest,
  { signal, isVerified, isSuspect, ...options }: AdoptOptions,
): Promise<boolean> {
  const { hash, size } = digest;
  if (manifest.bytes !== size || manifest.chunkCount < 2 || size <= storeLimits.packedBlobBytesMax) {
    throw new CairnError('corrupt', `the manifest of ${formatHash(hash)} does not fit it`);
  }
  return claims.whileLocked(hash, async () => {
    const check = () => refuseMissingChunks(store, manifest, signal);
    const writer = (await claims.join(hash, manifest)) ?? (await claims.add(hash, manifest, check));
    const pause = () => yieldTurn(signal);
    const hashWhole = () => verifyChunks(backend.chunks, digest, manifest, pause);
    const isMarked =
      backend.store.findStored(hash)?.isDamaged && claims.damageCauses.get(hashKey(hash)) !== 'lost chunk';
    const marked = isMarked ? await backend.store.manifestOf(hash) : undefined;
    if (!options.creates || isSuspect || (marked !== undefined && hashesEqual(marked.root, manifest.root)))
      await hashWhole();
    else if (!isVerified) {
      await refuseMissing({ backend, blobs: store }, manifest, pause).catch((error: unknown) => {
        // A lookup needs a quorum, but a read needs only one replica.
        if (errorCode(error) !== 'unavailable') throw error;
        return hashWhole();
      });
    }
    throwIfCanceled(signal);
    claims.damageCauses.delete(hashKey(hash));
    return backend.store.storeChunked(digest, manifest, { writer, ...options });
  });
}
