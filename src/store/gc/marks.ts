// Marks that are passed on one by one, and remember which nodes were entered.

import type { BlobHash } from '../../base/digest.js';
import { HashSet } from './hash-set.js';
import type { Marks } from './root.js';

export class PassedMarks implements Marks {
  /** Kept apart from the blobs: the bytes of a node may also be stored as the content of a file. */
  readonly #nodes = new HashSet();
  readonly #onMark: (blob: BlobHash, size?: number) => void;

  /** `onMark` is called with each blob that is marked, perhaps more than once. */
  constructor(onMark: (blob: BlobHash, size?: number) => void) {
    this.#onMark = onMark;
  }

  enter(node: BlobHash): boolean {
    this.#onMark(node);
    if (this.#nodes.has(node)) return false;
    this.#nodes.add(node);
    return true;
  }

  add(blob: BlobHash, size?: number): void {
    this.#onMark(blob, size);
  }
}
