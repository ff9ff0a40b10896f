// A simulated on-disk index: the list of applied batches. A crash may drop many of the last ones, which is more than
// LevelDB should lose. Tests can delay or fail the applying of a batch.

import type { CairnError } from '../../src/base/errors.js';
import type { LogPosition } from '../../src/lib/log/record.js';
import type { IndexChange, IndexDb, IndexHome } from '../../src/store/cas/rows/index-db.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { MemoryIndex } from '../support/stores/memory-index.js';

interface Batch {
  readonly changes: readonly IndexChange[];
  readonly position: LogPosition | undefined;
}

export class IndexDisk {
  /** Awaited before each batch is applied. */
  linger: () => Promise<void> = async () => {};
  /** Returns the error to inject into a batch, if any. */
  inject: () => CairnError | undefined = () => undefined;
  #batches: Batch[];

  constructor(batches: readonly Batch[] = []) {
    this.#batches = [...batches];
  }

  get batchCount(): number {
    return this.#batches.length;
  }

  /**
   * A state that a crash could leave now. The index stays ahead of `removed`, the last of the segments that are gone from
   * the start of the log: recovery would otherwise take them for lost.
   */
  crash(random: SeededRandom, removed = 0): IndexDisk {
    const kept = random.chance(0.5) ? this.#batches.length : random.between(0, this.#batches.length);
    const behind = removed === 0 ? [] : this.#batches.filter(({ position }) => (position?.segment ?? 0) <= removed);
    return new IndexDisk(this.#batches.slice(0, Math.max(kept, behind.length + 1)));
  }

  /** Prevents further writes through the open index. */
  kill(): void {
    this.#batches = [...this.#batches];
  }

  home(): IndexHome {
    const destroy = async () => {
      this.#batches = [];
    };
    return { open: () => this.#open(), destroy };
  }

  async #open(): Promise<IndexDb> {
    const index = new MemoryIndex();
    for (const { changes, position } of this.#batches) await index.apply(changes, position);
    const batches = this.#batches;
    return {
      position: () => index.position(),
      apply: async (changes, position) => {
        const copy = [...changes];
        await this.linger();
        if (batches !== this.#batches) return new Promise(() => {});
        const failure = this.inject();
        if (failure !== undefined) throw failure;
        await index.apply(copy, position);
        batches.push({ changes: copy, position });
      },
      usage: () => index.usage(),
      rows: (hashes) => index.rows(hashes),
      rowNow: (hash) => index.rowNow(hash),
      entries: () => index.entries(),
      list: (after, limit) => index.list(after, limit),
      close: () => index.close(),
    };
  }
}
