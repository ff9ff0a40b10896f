// The hold of a read in progress. Unlike the blobs of a write, its blobs are fixed, so it walks them only once, and only if a
// sweep asks. If a node is unreadable, it protects the rest, and does not stop GC: the reader cannot get past that node either.

import type { BlobHash } from '../../base/digest.js';
import { HashSet } from './hash-set.js';
import { CallbackMarks } from './marks.js';
import type { Retention } from './retaining-store.js';
import type { Marks, Referrer } from './root.js';

export class ReaderHold implements Referrer {
  readonly #unhold: () => void;
  #blobs: HashSet | undefined;
  #hasSavedBlobs = false;
  #hasEnded = false;

  constructor(
    private readonly retention: Pick<Retention, 'hold' | 'release'>,
    private readonly content: Referrer,
  ) {
    this.#unhold = retention.hold(this);
  }

  mark(marks: Marks): Promise<boolean> {
    return this.content.mark(marks);
  }

  async select(candidates: readonly BlobHash[]): Promise<readonly BlobHash[]> {
    const blobs = this.#blobs ?? (await this.#walk());
    const held = this.#hasEnded ? [] : candidates.filter((hash) => blobs.has(hash));
    this.#hasSavedBlobs ||= held.length > 0;
    return held;
  }

  async #walk(): Promise<HashSet> {
    const blobs = new HashSet();
    if (await this.mark(new CallbackMarks((hash) => blobs.add(hash)))) this.#blobs = blobs;
    return blobs;
  }

  /** Hands the blobs that a sweep has skipped back to the collector. */
  end(): void {
    this.#hasEnded = true;
    this.#unhold();
    if (this.#hasSavedBlobs) this.retention.release(this.content);
  }
}
