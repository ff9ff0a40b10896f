// Refuses trees that lack a blob, before something is stored that needs them.

import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { CompleteTrees } from './complete-trees.js';
import { missingTreeBlobs } from './missing-tree-blobs.js';

export interface TreeCheckDeps {
  readonly store: BlobStore;
  readonly completeTrees?: CompleteTrees | undefined;
}

/** `failed_precondition` unless every blob of the tree is here. */
export async function refuseIncomplete(
  { store, completeTrees }: TreeCheckDeps,
  tree: BlobHash,
  signal: AbortSignal,
): Promise<void> {
  const look = async () => {
    for await (const { hash } of missingTreeBlobs(store, tree, { signal, intent: 'hold' })) {
      throw new CairnError('failed_precondition', `the tree is not complete: its blob ${formatHash(hash)} is missing`);
    }
    return true;
  };
  await (completeTrees === undefined ? look() : completeTrees.isComplete(tree, look));
}
