// Caches the cursors of file listings, so that reading the next page does not rescan the earlier ones. Every file
// change advances the revision of the counters, and the cache is valid for one such revision.

import type { RangeCursor } from './page.js';

/** Cached start positions of file list pages, valid until a file changes. */
export const listMarksCountMax = 4096;

interface Cursors {
  /** How many names have the prefix. */
  total: number | undefined;
  /** Maps a number of skipped names to the key of the last of them. */
  readonly keys: Map<number, Uint8Array>;
}

export class ListCursors {
  #revision = -1;
  #marked = 0;
  readonly #cursors = new Map<string, Cursors>();

  /** Clears the cache if the revision has changed. */
  setRevision(revision: number): void {
    if (revision !== this.#revision) this.#forget();
    this.#revision = revision;
  }

  total(prefix: string): number | undefined {
    return this.#cursors.get(prefix)?.total;
  }

  /** Returns the furthest cursor that skips at most `skip` names. */
  nearest(prefix: string, skip: number): RangeCursor {
    let nearest: RangeCursor = { passed: 0, after: undefined };
    for (const [passed, after] of this.#cursors.get(prefix)?.keys ?? []) {
      if (passed <= skip && passed > nearest.passed) nearest = { passed, after };
    }
    return nearest;
  }

  /** Does nothing if the cache has moved to another revision since the page was read. */
  remember(revision: number, prefix: string, total: number, passed: number, last: Uint8Array | undefined): void {
    if (revision !== this.#revision) return;
    if (this.#marked >= listMarksCountMax) this.#forget();
    const cursors = this.#cursors.get(prefix) ?? { total, keys: new Map() };
    cursors.total = total;
    this.#cursors.set(prefix, cursors);
    if (last !== undefined) cursors.keys.set(passed, last);
    this.#marked += 1;
  }

  #forget(): void {
    this.#cursors.clear();
    this.#marked = 0;
  }
}
