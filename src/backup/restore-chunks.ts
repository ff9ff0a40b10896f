// Restores chunks that a server has cut from blobs. A snapshot lists only the whole blobs, so the server's manifests say
// where a chunk's bytes are. A damaged manifest node is in no blob: restoring its blobs replaces it, or makes it garbage.

import { throwIfCanceled } from '../base/async/interruptible.js';
import { type BlobHash, hashesEqual, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import { ManifestReader } from '../format/chunk/manifest-reader.js';
import { manifestsReferrer } from '../names/file/file-roots.js';
import { allClaims, type Claim } from '../savings/claim-rows.js';
import { HashSet } from '../store/gc/hash-set.js';
import { CallbackMarks } from '../store/gc/marks.js';
import { type RestoreItemDeps, restoreItem, take } from './restore-item.js';

export interface RestoreChunksDeps extends RestoreItemDeps {
  /** Whether the server has the blob, damaged or not. */
  exists(blob: BlobHash): Promise<boolean>;
}

/**
 * Restores those of the hashes that the snapshot lacks and that are parts of its blobs, and the damaged blobs that they
 * are parts of. Returns those hashes.
 */
export async function restoreChunks(
  deps: RestoreChunksDeps,
  hashes: readonly BlobHash[],
): Promise<Pick<HashSet, 'has'>> {
  const [restored, verified] = [new HashSet(), new HashSet()];
  const wanted = new Map(hashes.map((hash) => [hashKey(hash), hash]));
  await take(deps, 'standalone', wanted);
  await take(deps, 'collectable', wanted);
  if (wanted.size === 0) return restored;
  for await (const each of allClaims(deps.to.kv)) {
    throwIfCanceled(deps.signal);
    const parts: BlobHash[] = [];
    const marks = new CallbackMarks((hash) => {
      if (wanted.has(hashKey(hash))) parts.push(hash);
    });
    const isReadable = await manifestsReferrer(deps.to.store, [each.manifest.root]).mark(marks);
    // The claim of a deleted blob stays for a while.
    if (parts.length === 0 || !(await deps.exists(each.blob))) continue;
    try {
      if (isReadable)
        await copyChunks(
          deps,
          each,
          parts.filter((hash) => !restored.has(hash)),
        );
      if (await restoreItem({ ...deps, verified }, { blobs: [each.blob] }))
        for (const hash of parts) restored.add(hash);
    } catch (error) {
      // Another blob of the backup may have the same chunks intact.
      if (errorCode(error) !== 'corrupt') throw error;
    }
  }
  return restored;
}

async function copyChunks(
  { from, to, signal }: RestoreItemDeps,
  { blob, manifest }: Claim,
  chunks: readonly BlobHash[],
) {
  const handle = await from.open(blob);
  if (handle === undefined) return;
  try {
    for await (const { digest, offset } of new ManifestReader(to.store, manifest).chunksFrom(0)) {
      if (!chunks.some((hash) => hashesEqual(hash, digest.hash))) continue;
      const pieces = blobPieces(handle, { start: offset, end: offset + digest.size });
      await to.store.write(pieces, { expect: digest, collectable: true, signal });
    }
  } finally {
    await handle.close();
  }
}
