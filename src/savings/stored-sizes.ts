// What blobs take of a cache's size limit, which applies after compression and chunk sharing.

import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import type { BlobSizes, SizedBlob } from '../base/store/blob-sizes.js';
import { manifestNodes } from '../format/chunk/manifest-nodes.js';
import type { SavingsBackend } from './savings-backend.js';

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
