// Caches which trees are complete, so that syncing an unchanged directory needs no tree walk. A tree stays complete as
// long as the store has lost no blob since its check began, so any deletion clears the cache.

import { type BlobHash, hashKey } from '../../base/digest.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { StatOptions } from '../../base/store/blob-store.js';

/** Size of the cache of trees known to be complete. */
export const completeTreesCountMax = 1024;

export class CompleteTrees {
  readonly #complete = boundedMap<string, true>(completeTreesCountMax);
  #deletedCount: number;

  /** `deletedCount` must change whenever the store loses a blob, no later than the blob becomes invisible. */
  constructor(private readonly deletedCount: () => number) {
    this.#deletedCount = deletedCount();
  }

  /** Calls `check` on a cache miss. Intent `keep`, which also requires standalone blobs, is cached separately. */
  async isComplete(root: BlobHash, check: () => Promise<boolean>, { intent }: StatOptions = {}): Promise<boolean> {
    const before = this.deletedCount();
    if (before !== this.#deletedCount) this.#complete.clear();
    this.#deletedCount = before;
    const key = `${intent === 'keep' ? 'kept' : ''}${hashKey(root)}`;
    if (this.#complete.get(key)) return true;
    if (!(await check())) return false;
    if (this.deletedCount() === before) this.#complete.set(key, true);
    return true;
  }
}
