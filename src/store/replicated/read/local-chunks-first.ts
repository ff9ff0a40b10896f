// Where a replica reads the chunks of its chunked blobs. Its own intact copy comes first, also if the placement does not
// list it, as on a node that has just joined with its blobs. Other chunks are read from their replicas.

import type { BlobStore } from '../../../base/store/blob-store.js';

export function localChunksFirst(
  local: Pick<BlobStore, 'stat' | 'open'>,
  cluster: () => Pick<BlobStore, 'open'>,
): Pick<BlobStore, 'open'> {
  return {
    async open(hash, options) {
      const [intact] = await local.stat([hash]);
      return (intact && (await local.open(hash, options))) ?? cluster().open(hash, options);
    },
  };
}
