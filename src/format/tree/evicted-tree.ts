// A cache evicts a tree without a name blob by blob. What remains of it is a cache miss, not damage.

import { type BlobHash, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';

export function evictedTree(tree: BlobHash, cause?: unknown): CairnError {
  return new CairnError('not_found', `the cache no longer has all of the tree ${formatHash(tree)}: sync it again`, {
    cause,
  });
}
