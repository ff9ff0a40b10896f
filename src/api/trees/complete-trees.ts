// Remembers trees that were found complete. A stored blob stays until it is deleted, through whichever face. So a complete
// tree stays complete as long as the store has lost no blob since the check of the tree began. Every later question about the
// tree, as each sync of an unchanged directory asks, then has an exact answer at once.

import type { StatOptions } from '../../base/blob-store.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { limits } from '../../base/limits.js';

export class CompleteTrees {
  /** Keys of the roots, in the order in which their trees were found complete. */
  readonly #complete = new Set<string>();
  #deletedCount: number;

  /** `deletedCount` changes with every blob that the store loses, at the latest when the blob can no longer be seen. */
  constructor(private readonly deletedCount: () => number) {
    this.#deletedCount = deletedCount();
  }

  /** Whether the tree is complete; with `kept`, without parts. Calls `look` to find out when it is not known. */
  async isComplete(root: BlobHash, look: () => Promise<boolean>, { intent }: StatOptions = {}): Promise<boolean> {
    const before = this.deletedCount();
    if (before !== this.#deletedCount) this.#complete.clear();
    this.#deletedCount = before;
    const key = `${intent === 'keep' ? 'kept' : ''}${hashKey(root)}`;
    if (this.#complete.has(key)) return true;
    if (!(await look())) return false;
    if (this.deletedCount() === before) this.#add(key);
    return true;
  }

  #add(key: string): void {
    this.#complete.add(key);
    const [oldest] = this.#complete;
    if (this.#complete.size > limits.completeTreesCountMax) this.#complete.delete(oldest!);
  }
}
