// Keeps parts for clients that are about to store what needs them, as a sync does that will name its tree. A client begins a
// hold; from then on, whatever parts it finds or stores are not collected until it ends the hold.
//
// Holds are numbered. Whoever is told that a part is there first writes the number of the latest hold to the part's cell; parts
// share cells, by their hashes, and a cell keeps the highest number. A part is held if its number is not below that of the oldest
// hold that goes on: so it may stay for longer than it must, until the holds have ended that are older than its last use. As with
// promises, the collector asks when nobody can find the part any more.

import { type BlobHash, hashKey, hashOfKey } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Referrer } from './root.js';
import { cellOf, raise, type SharedCells } from './shared-cells.js';

/** Memory of all threads. */
export interface SharedHolds {
  /** The number of the hold that began last. */
  readonly latest: Int32Array<SharedArrayBuffer>;
  readonly cells: SharedCells;
}

/** Takes up little memory until there are holds. */
export function shareHolds(cellsCount: number = limits.leaseCellsCount): SharedHolds {
  const latest = new Int32Array(new SharedArrayBuffer(4));
  return { latest, cells: new Uint32Array(new SharedArrayBuffer(4 * cellsCount)) };
}

/** For any thread. To be called before the parts are looked for. */
export function holdParts({ latest, cells }: SharedHolds, hashes: readonly BlobHash[]): void {
  const number = Atomics.load(latest, 0);
  // Nobody has begun a hold so far.
  if (number === 0) return;
  for (const hash of hashes) raise(cells, hash, number);
}

/** For the thread that owns the store. */
export class Holds {
  readonly #shared: SharedHolds;
  readonly #release: (need: Referrer) => void;
  /** Numbers of the holds that go on, the oldest first. */
  readonly #open = new Set<number>();
  /** Those of them that hold all parts, also those that nobody asks for. */
  readonly #ofAll = new Set<number>();
  /** Keys of parts that would have been collected but for a hold. */
  #refused = new Set<string>();

  /** `release` has parts looked at again that were held for longer than they were needed. */
  constructor(shared: SharedHolds, release: (need: Referrer) => void) {
    this.#shared = shared;
    this.#release = release;
  }

  /** Returns the function that ends the hold. `ofAll`: of all parts that there are, as whoever copies everything needs it. */
  begin(ofAll = false): () => void {
    const number = Atomics.add(this.#shared.latest, 0, 1) + 1;
    this.#open.add(number);
    if (ofAll) this.#ofAll.add(number);
    return () => {
      const [oldest] = this.#open;
      this.#ofAll.delete(number);
      if (this.#open.delete(number) && (ofAll || number === oldest)) this.#lookAgain();
    };
  }

  isHeld(collectable: BlobHash): boolean {
    const [oldest] = this.#open;
    const { cells } = this.#shared;
    if (oldest === undefined) return false;
    if (this.#ofAll.size === 0 && Atomics.load(cells, cellOf(collectable, cells)) < oldest) return false;
    // Any others are found when all parts are looked at.
    if (this.#refused.size < limits.gcCandidatesCountMax) this.#refused.add(hashKey(collectable));
    return true;
  }

  #lookAgain(): void {
    const refused = this.#refused;
    if (refused.size === 0) return;
    this.#refused = new Set();
    this.#release({
      async mark(marks) {
        for (const key of refused) marks.add(hashOfKey(key));
        return true;
      },
    });
  }
}
