// What blobs take once they are converted: of a cache's size limit, and in the usage of names.

import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import type { BlobSizes, SizedBlob } from '../base/store/blob-sizes.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { manifestNodes } from '../format/chunk/manifest-nodes.js';
import type { KvStore } from '../meta/kv.js';
import { manifestsReferrer } from '../names/file/file-roots.js';
import type { FindChunks } from '../store/gc/usage.js';
import { allClaims } from './claim-rows.js';
import type { SavingsBackend } from './savings-backend.js';

/** Reads the claims, which name the manifests of all chunked blobs, also on other nodes. */
export async function claimedChunks(kv: Pick<KvStore, 'range'>, store: Pick<BlobStore, 'open'>): Promise<FindChunks> {
  const roots = new Map<string, BlobHash>();
  for await (const { blob, manifest } of allClaims(kv)) roots.set(hashKey(blob), manifest.root);
  return (blob) => {
    const root = roots.size === 0 ? undefined : roots.get(hashKey(blob));
    return root && manifestsReferrer(store, [root]);
  };
}

export function storedSizes({ store, chunks }: Pick<SavingsBackend, 'store' | 'chunks'>): BlobSizes {
  /** Undefined if another node has the blob, or a bucket has no session. */
  const find = (hash: BlobHash) => {
    try {
      return store.findStored(hash);
    } catch (error) {
      if (errorCode(error) !== 'unavailable') throw error;
      return undefined;
    }
  };
  const sizeOf = ({ hash, size }: Digest): number => {
    const stored = find(hash);
    if (stored !== undefined) return stored.encoding === 'chunked' ? size : stored.storedSize;
    // The blobs of this node are a random sample of the cluster's.
    const { storedBytes, logicalBytes } = store.space;
    return storedBytes < logicalBytes ? Math.ceil(size * (storedBytes / logicalBytes)) : size;
  };
  return {
    sizeOf,
    async partsOf(blobs) {
      const parts = new Map<string, SizedBlob>();
      const add = (hash: BlobHash, size: number) => parts.set(hashKey(hash), { hash, size });
      for (const blob of blobs) {
        const manifest = find(blob.hash)?.encoding === 'chunked' ? await store.manifestOf(blob.hash) : undefined;
        add(blob.hash, manifest === undefined ? sizeOf(blob) : 0);
        if (manifest === undefined) continue;
        for await (const { node } of manifestNodes(chunks, manifest.root)) {
          for (const { digest } of node !== undefined && 'chunks' in node ? node.chunks : [])
            add(digest.hash, sizeOf(digest));
        }
      }
      return [...parts.values()];
    },
  };
}
