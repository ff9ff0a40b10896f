// A node's copy of a blob, opened so that it can be stored elsewhere as what it is.

import type { BlobHandle, BlobStore } from '../../../base/blob-store.js';
import type { BlobHash } from '../../../base/digest.js';

export interface OpenCopy {
  readonly handle: BlobHandle;
  /** The blob is only kept as a part of something else. */
  readonly collectable: true | undefined;
}

/** Undefined when the store has no copy. The caller closes the handle. */
export async function openCopy(store: Pick<BlobStore, 'stat' | 'open'>, hash: BlobHash): Promise<OpenCopy | undefined> {
  const [[kept], handle] = await Promise.all([store.stat([hash], { intent: 'keep' }), store.open(hash)]);
  return handle && { handle, collectable: kept === undefined ? true : undefined };
}
