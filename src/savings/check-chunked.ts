// Checks one chunked blob of this store against its chunks and its claim, and repairs what does not match:
//   - a blob that lacks a chunk is marked as damaged, so that clients store it again;
//   - a damaged blob whose chunks are all back loses the mark. It is hashed whole first, unless a lost chunk explains the mark;
//   - a cache evicts a blob whose claimed manifest is lost, because that would stop all eviction;
//   - a claim that the metadata has lost, as after a restore, is written again;
//   - a record that the log has lost is written again from its claim.

import { yieldTurn } from '../base/async/interruptible.js';
import { type BlobHash, type Digest, formatHash, hashesEqual, hashKey, toDigest } from '../base/digest.js';
import { damagedContent, errorCode } from '../base/errors.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { MissingNode, verifyManifest } from '../format/chunk/verify-manifest.js';
import { createHasher } from '../lib/blake3/hasher.js';
import { ChunkedBlob } from '../store/cas/encoding/chunked-blob.js';
import type { ChunkSource, Pause } from '../store/cas/encoding/encodable-store.js';
import type { StoreTrust } from '../store/trust/store-trust.js';
import type { ChunkClaims } from './chunk-claims.js';
import type { SavingsBackend } from './savings-backend.js';

export interface CheckChunkedDeps {
  readonly backend: SavingsBackend;
  /** All blobs of the deployment. */
  readonly blobs: Pick<BlobStore, 'stat'>;
  readonly claims: ChunkClaims;
  readonly trust: Pick<StoreTrust, 'state'>;
  /** Deletes a blob unless something references it, and returns whether it did. Only a cache has this. */
  readonly evict?: ((hash: BlobHash) => Promise<boolean>) | undefined;
}

/** Returns false if the blob is left damaged. With `whole`, it hashes the blob in any case. */
export function checkChunked(deps: CheckChunkedDeps, hash: BlobHash, pause: Pause, whole = false): Promise<boolean> {
  const { backend, claims } = deps;
  const { store } = backend;
  return claims.whileLocked(hash, async () => {
    const manifest = await store.manifestOf(hash);
    const blob = store.findStored(hash);
    if (manifest === undefined || blob === undefined) return true;
    const claimed = await claims.of(hash);
    const isClaimed = claimed.some((claim) => claims.covers(claim, manifest.root));
    // The cluster may have collected unclaimed chunks while this node was offline. Its own copies then prove nothing.
    const asksCluster = !isClaimed && backend.replicas() !== undefined && deps.trust.state === 'trusted';
    const [causes, key] = [claims.damageCauses, hashKey(hash)];
    const check = () =>
      refuseMissing(deps, manifest, pause, asksCluster).catch((error: unknown) => {
        if (errorCode(error) === 'corrupt' && !causes.has(key)) causes.set(key, 'lost chunk');
        throw error;
      });
    try {
      if (blob.isDamaged || isClaimed) await check();
      else await claims.add(hash, manifest, check);
      if (whole || (blob.isDamaged && causes.get(key) !== 'lost chunk')) {
        await verifyChunks(backend.chunks, blob, manifest, pause).catch((error: unknown) => {
          if (errorCode(error) === 'corrupt') causes.set(key, 'whole hash');
          throw error;
        });
      }
      causes.delete(key);
      if (blob.isDamaged) await store.storeChunked(blob, manifest, { writer: await claims.add(hash, manifest, check) });
      return true;
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      await store.markChunksLost(hash, manifest.root, error);
      const isRoot = claimed.some((claim) => hashesEqual(claim.manifest.root, manifest.root));
      // A missing node suspends GC and eviction.
      if (error instanceof MissingNode && isRoot && (await deps.evict?.(hash))) return true;
    }
    // An old copy of a node's directory has records of blobs that were collected since, together with their chunks.
    const replicas = backend.replicas();
    if (replicas === undefined || claimed.length > 0 || deps.trust.state !== 'trusted') return false;
    const [elsewhere] = await deps.blobs.stat([hash]);
    if (elsewhere === undefined) await replicas.drop(hash);
    return elsewhere === undefined;
  });
}

/**
 * Before a replica relies on its chunked record: afterwards a claim protects the chunks, or the blob is marked as damaged.
 * A replica that has missed a delete, or runs on an old copy of its directory, has records whose claims were released.
 */
export async function confirmClaim(deps: CheckChunkedDeps, hash: BlobHash): Promise<void> {
  const { backend, claims } = deps;
  const manifest = await backend.store.manifestOf(hash);
  if (manifest === undefined || (await claims.of(hash)).some((claim) => claims.covers(claim, manifest.root))) return;
  await checkChunked(deps, hash, () => yieldTurn());
}

/** After a loss in the log: brings back a blob that this store claims but lacks, as a standalone one, if its chunks form it. */
export function restoreChunked({ backend, claims }: CheckChunkedDeps, hash: BlobHash, pause: Pause): Promise<void> {
  const { store } = backend;
  return claims.whileLocked(hash, async () => {
    for (const { manifest, writer } of await claims.of(hash)) {
      if (backend.writerStatus(writer) !== 'own' || store.findStored(hash)?.isDamaged === false) continue;
      const digest = toDigest(hash, manifest.bytes);
      try {
        await verifyChunks(backend.chunks, digest, manifest, pause);
        await store.storeChunked(digest, manifest, { writer, creates: true });
      } catch (error) {
        if (errorCode(error) !== 'corrupt') throw error;
      }
    }
  });
}

/** Throws `corrupt` if a chunk or a manifest node is missing or known to be damaged. */
export function refuseMissing(
  { backend, blobs }: { readonly backend: Pick<SavingsBackend, 'store' | 'chunks'> } & Pick<CheckChunkedDeps, 'blobs'>,
  manifest: Manifest,
  pause: Pause,
  asksCluster = false,
): Promise<void> {
  const isHere = ({ hash, size }: Digest) => {
    const stored = backend.store.findStored(hash);
    return stored?.isDamaged === false && stored.size === size;
  };
  return verifyManifest(backend.chunks, manifest, async (node, chunks) => {
    await pause();
    const asked = asksCluster ? [...chunks, { hash: node, size: undefined }] : chunks.filter((chunk) => !isHere(chunk));
    const stats = asked.length === 0 ? [] : await blobs.stat(asked.map(({ hash }) => hash));
    return asked.find(({ size }, at) => stats[at] === undefined || stats[at].size !== (size ?? stats[at].size))?.hash;
  });
}

/** Reads all chunks, and throws `corrupt` unless they form the blob. */
export async function verifyChunks(chunks: ChunkSource, digest: Digest, manifest: Manifest, pause: Pause) {
  const hasher = createHasher();
  try {
    for await (const piece of blobPieces(new ChunkedBlob({ digest, manifest, chunks }))) {
      hasher.update(piece);
      await pause();
    }
  } catch (error) {
    hasher.discard();
    throw error;
  }
  if (hashesEqual(hasher.digest().hash, digest.hash)) return;
  throw damagedContent(`the chunks of ${formatHash(digest.hash)} have another hash`);
}
