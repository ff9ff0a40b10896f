// The interface through which tree nodes are read.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobStore } from '../../base/store/blob-store.js';

/**
 * Returns the bytes of a node's blob, or undefined if it is missing. The source must verify the hash, as every
 * `BlobStore` and the client do, and must reject a blob too large for a node. Callers request nodes one at a time, so a
 * remote source should prefetch.
 */
export type NodeSource = (hash: BlobHash) => Promise<Uint8Array | undefined>;

/** Reads nodes from a store. Throws `invalid_argument` for an oversized blob, without reading it. */
export function nodesOf(store: Pick<BlobStore, 'open'>): NodeSource {
  return async (hash) => {
    const handle = await store.open(hash);
    if (handle === undefined) return undefined;
    try {
      const { size } = handle.digest;
      if (size > protocolLimits.treeNodeBytesMax) {
        throw new CairnError('invalid_argument', `${formatHash(hash)} is too large for a tree node: ${size} bytes`);
      }
      return await handle.read({ start: 0, end: size });
    } catch (error) {
      // GC may delete the replicas of an open blob on other nodes.
      if (errorCode(error) === 'not_found') return undefined;
      throw error;
    } finally {
      await handle.close();
    }
  };
}
