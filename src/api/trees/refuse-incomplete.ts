// Rejects an incomplete tree before a GC root that references it is committed.

import { type BlobHash, formatHash, hashKey } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { CompleteTrees } from './complete-trees.js';
import { missingTreeBlobs } from './missing-tree-blobs.js';

export interface TreeCheckDeps {
  readonly store: BlobStore;
  readonly completeTrees?: CompleteTrees | undefined;
}

/** Throws `failed_precondition` unless every blob of the tree is present. It does not check the subtrees in `keptNodes`. */
export async function refuseIncomplete(
  { store, completeTrees }: TreeCheckDeps,
  tree: BlobHash,
  signal: AbortSignal,
  keptNodes: readonly BlobHash[] = [],
): Promise<void> {
  const kept = new Set(keptNodes.map(hashKey));
  const enters = (node: BlobHash) => kept.size === 0 || !kept.has(hashKey(node));
  const check = async () => {
    for await (const { hash } of missingTreeBlobs(store, tree, { signal, enters, intent: 'hold' })) {
      throw new CairnError('failed_precondition', `the tree is incomplete: blob ${formatHash(hash)} is missing`);
    }
    return true;
  };
  await (completeTrees === undefined || kept.size > 0 ? check() : completeTrees.isComplete(tree, check));
}
