// Reads one node of a numbered file's block tree.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { lostContent } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type BlockNode, blockNodeBytesMax, decodeBlockNode } from './block-node.js';

/** Throws `corrupt` if the blob is missing, damaged, or not a node. */
export async function readBlockNode(store: Pick<BlobStore, 'open'>, hash: BlobHash): Promise<BlockNode> {
  const handle = await store.open(hash);
  if (handle === undefined) throw lostContent(`node ${formatHash(hash)} of a numbered file is missing`);
  try {
    const { size } = handle.digest;
    return decodeBlockNode(await handle.read({ start: 0, end: Math.min(size, blockNodeBytesMax + 1) }));
  } finally {
    await handle.close();
  }
}
