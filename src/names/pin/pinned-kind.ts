// Detects whether a pinned blob is a tree root, a file manifest or a plain blob. The decoders accept only canonical
// encodings, so other content is very unlikely to be mistaken for a node.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { decodeManifestNode } from '../../format/chunk/manifest-node.js';
import { decodeNode } from '../../format/tree/tree-node.js';

export type PinnedKind = 'blob' | 'tree' | 'file';

/** Throws `not_found` if there is no such blob. */
export async function pinnedKind(store: Pick<BlobStore, 'open'>, hash: BlobHash): Promise<PinnedKind> {
  const handle = await store.open(hash);
  if (handle === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
  try {
    const { size } = handle.digest;
    if (size > Math.max(protocolLimits.treeNodeBytesMax, protocolLimits.manifestNodeBytesMax)) return 'blob';
    const bytes = await handle.read({ start: 0, end: size });
    if (isDecoded(() => decodeNode(bytes))) return 'tree';
    return isDecoded(() => decodeManifestNode(bytes)) ? 'file' : 'blob';
  } finally {
    await handle.close();
  }
}

function isDecoded(decode: () => unknown): boolean {
  try {
    decode();
    return true;
  } catch (error) {
    if (['invalid_argument', 'corrupt'].includes(errorCode(error))) return false;
    throw error;
  }
}
