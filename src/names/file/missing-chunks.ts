// Checks that all blobs of a file are still stored. Since the upload wrote them, one may have been deleted, or its
// replicas may have been lost.

import { type BlobHash, type Digest, formatHash, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { manifestNodes } from '../../format/chunk/manifest-nodes.js';

type Store = Pick<BlobStore, 'open' | 'stat' | 'write'>;

/** Throws `conflict` if a chunk or manifest node is missing. Rewrites those that have too few replicas. */
export async function refuseMissingChunks(
  store: Store,
  { root }: Pick<Manifest, 'root'>,
  signal?: AbortSignal,
): Promise<void> {
  for await (const { hash, node } of manifestNodes(store, root, { signal })) {
    if (node === undefined) throw deleted(hash);
    const chunks = 'chunks' in node ? node.chunks.map(({ digest }) => digest.hash) : [];
    const hashes = [hash, ...chunks];
    const stats = await store.stat(hashes, { intent: 'hold' });
    const missing = new Map(hashes.filter((_, index) => stats[index] === undefined).map((one) => [hashKey(one), one]));
    for (const one of missing.values()) await storeAgain(store, one);
  }
}

/** False if a chunk or manifest node is missing, or known to be damaged. Reads no chunk. */
export async function hasAllChunks(store: Store, root: BlobHash, signal?: AbortSignal): Promise<boolean> {
  for await (const { node } of manifestNodes(store, root, { signal })) {
    if (node === undefined) return false;
    if ('chunks' in node && (await store.stat(node.chunks.map(({ digest }) => digest.hash))).includes(undefined))
      return false;
  }
  return true;
}

/** Rewrites a blob that has too few replicas. Throws `conflict` if it has no intact one. */
export async function storeAgain(store: Store, hash: BlobHash): Promise<Digest> {
  try {
    const copy = await store.open(hash);
    if (copy === undefined) throw deleted(hash);
    await store.write(blobPieces(copy), { expect: copy.digest, collectable: true }).finally(() => copy.close());
    return copy.digest;
  } catch (error) {
    // Treat a blob that is damaged, or deleted during the read, as missing.
    throw ['corrupt', 'not_found'].includes(errorCode(error)) ? deleted(hash) : error;
  }
}

function deleted(hash: BlobHash): CairnError {
  return new CairnError(
    'conflict',
    `blob ${formatHash(hash)} of the file was deleted during the upload: upload the file again`,
  );
}
