// Scrubs the blobs of a backup repository. A writable store quarantines those that are damaged, so that the next backup
// copies them again. A chunked blob is intact if its manifest and its chunks are, and each of those is read once.

import { throwIfCanceled } from '../base/async/interruptible.js';
import { type BlobHash, type Digest, hashesEqual, toDigest } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { verifyManifest } from '../format/chunk/verify-manifest.js';
import { createHasher, hashBytes } from '../lib/blake3/hasher.js';
import type { OfflineSavings } from '../savings/offline-savings.js';
import type { CopyProgress } from '../store/copy/copy-blobs.js';
import type { StoredForms } from '../store/copy/stored-forms.js';
import { HashNumbers } from '../store/gc/hash-set.js';

export interface VerifyDeps {
  readonly store: Pick<BlobStore, 'open' | 'stat' | 'readNow'>;
  /** Without it, chunked blobs are hashed whole, like all others. */
  readonly forms?: Pick<StoredForms, 'describe'> | undefined;
  /** Quarantines a blob that lacks its hash, which a read does not notice. */
  readonly savings?: Pick<OfflineSavings, 'verify'> | undefined;
  readonly signal: AbortSignal;
  readonly progress?: Pick<CopyProgress, 'advance'> | undefined;
  /** Checks only that the files of large blobs exist. */
  readonly skipsContent?: true;
}

/** Returns the blobs that are damaged, missing or unreadable. */
export async function verifyBlobs(
  deps: VerifyDeps,
  blobs: AsyncIterable<Digest> | Iterable<Digest>,
): Promise<Digest[]> {
  const { store, forms, signal, progress, skipsContent } = deps;
  const isRead = !skipsContent;
  const scratch = new Uint8Array(storeLimits.packedBlobBytesMax);
  /** 1 for an intact blob, and 0 for any other. */
  const results = new HashNumbers();

  async function hasIntactChunks({ hash, size }: Digest, manifest: Manifest): Promise<boolean> {
    await verifyManifest(store, manifest, async (node, chunks) => {
      const [own, ...stats] = await store.stat([node, ...chunks.map(({ hash }) => hash)]);
      if (own === undefined || !(await isIntactOnce(toDigest(node, own.size)))) return node;
      for (const [at, chunk] of chunks.entries()) {
        if (stats[at]?.size !== chunk.size || !(await isIntactOnce(chunk))) return chunk.hash;
      }
      return undefined;
    });
    // A blob that is marked as damaged may have the chunks of another.
    return manifest.bytes === size && (await store.stat([hash]))[0] !== undefined;
  }

  async function isIntact(blob: Digest): Promise<boolean> {
    throwIfCanceled(signal);
    try {
      const size = isRead ? store.readNow?.(blob.hash, scratch) : undefined;
      if (size !== undefined && hashesEqual(hashBytes(scratch.subarray(0, size)), blob.hash)) return true;
      const [form] = (blob.size > storeLimits.packedBlobBytesMax && (await forms?.describe([blob]))) || [];
      return await (form?.manifest ? hasIntactChunks(blob, form.manifest) : isWhole(deps, blob.hash, isRead));
    } catch (error) {
      if (!['corrupt', 'storage', 'not_found'].includes(errorCode(error))) throw error;
      return false;
    }
  }

  async function isIntactOnce(blob: Digest): Promise<boolean> {
    const result = results.get(blob.hash) ?? Number(await isIntact(blob));
    results.set(blob.hash, result);
    return result === 1;
  }

  const damaged: Digest[] = [];
  for await (const blob of blobs) {
    throwIfCanceled(signal);
    if (!isRead && blob.size <= storeLimits.packedBlobBytesMax) continue;
    if (!(await (forms ? isIntactOnce : isIntact)(blob))) damaged.push(blob);
    progress?.advance(blob.size);
  }
  return damaged;
}

async function isWhole({ store, savings, signal }: VerifyDeps, hash: BlobHash, isRead: boolean): Promise<boolean> {
  const handle = await store.open(hash);
  if (handle === undefined) return false;
  if (!isRead) return handle.close().then(() => true);
  const hasher = createHasher();
  try {
    for await (const piece of blobPieces(handle)) {
      throwIfCanceled(signal);
      hasher.update(piece);
    }
  } catch (error) {
    hasher.discard();
    throw error;
  } finally {
    await handle.close();
  }
  if (hashesEqual(hasher.digest().hash, hash)) return true;
  await savings?.verify(hash, signal);
  return false;
}
