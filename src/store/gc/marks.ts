// `Marks` that passes each marked blob to a callback, and remembers only which tree nodes it has entered.

import type { BlobHash } from '../../base/digest.js';
import { HashSet } from './hash-set.js';
import type { Marks } from './root.js';

export class CallbackMarks implements Marks {
  /** Tracked separately from plain blobs, because a file's content may have the same bytes as a tree node. */
  readonly #nodes = new HashSet();

  /** `onMark` may be called more than once for the same blob. */
  constructor(private readonly onMark: (blob: BlobHash, size?: number) => void) {}

  enter(node: BlobHash): boolean {
    this.onMark(node);
    if (this.#nodes.has(node)) return false;
    this.#nodes.add(node);
    return true;
  }

  add(blob: BlobHash, size?: number): void {
    this.onMark(blob, size);
  }
}
