// Holds: temporary GC pins for clients that will commit a root later, such as a sync that has yet to name its tree.
// While a client's hold is open, the collector skips every collectable blob that the client finds or writes.
//
// Holds are numbered. Before a thread reports a blob as present, it writes the latest hold number to the blob's cell.
// Blobs share cells by hash, and a cell keeps its highest number. A blob is held if its cell is at least the number of
// the oldest open hold, so it may be held too long, but never too briefly. As with leases, the collector hides a blob
// before it reads the cell.

import { type BlobHash, hashKey, hashOfKey } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { Referrer } from './root.js';
import { cellOf, raise, type SharedCells } from './shared-cells.js';

/** Shared by all threads. */
export interface SharedHolds {
  /** The number of the most recent hold that needs the cells, or 0 while none is open. */
  readonly latest: Int32Array<SharedArrayBuffer>;
  readonly cells: SharedCells;
}

/** The cells use little physical memory until there are holds. */
export function shareHolds(cellsCount: number = gcLimits.leaseCellsCount): SharedHolds {
  const latest = new Int32Array(new SharedArrayBuffer(4));
  return { latest, cells: new Uint32Array(new SharedArrayBuffer(4 * cellsCount)) };
}

/** Any thread may call this. It must do so before it looks the blobs up. */
export function holdBlobs({ latest, cells }: SharedHolds, hashes: readonly BlobHash[]): void {
  const number = Atomics.load(latest, 0);
  if (number === 0) return;
  for (const hash of hashes) raise(cells, hash, number);
}

/** Opens and closes holds. Main thread only. */
export class Holds {
  #lastNumber = 0;
  /** The numbers of the open holds, oldest first. */
  readonly #open = new Set<number>();
  /** The open holds that pin every blob. */
  readonly #ofAll = new Set<number>();
  /** Blobs that only a hold has saved from collection, by `hashKey`. */
  #skipped = new Set<string>();

  /** `release` hands blobs back to the collector after the hold that saved them has ended. */
  constructor(
    private readonly shared: SharedHolds,
    private readonly release: (referrer: Referrer) => void,
  ) {}

  /** Opens a hold, and returns a function that closes it. `ofAll` pins every blob, for a copy of the whole store. */
  begin(ofAll = false): () => void {
    const number = ++this.#lastNumber;
    this.#open.add(number);
    if (ofAll) this.#ofAll.add(number);
    else Atomics.store(this.shared.latest, 0, number);
    return () => {
      const [oldest] = this.#open;
      this.#ofAll.delete(number);
      if (this.#open.delete(number) && (ofAll || number === oldest)) this.#releaseSkipped();
      if (this.#open.size === this.#ofAll.size) Atomics.store(this.shared.latest, 0, 0);
    };
  }

  isHeld(collectable: BlobHash): boolean {
    const [oldest] = this.#open;
    const { cells } = this.shared;
    if (oldest === undefined) return false;
    if (this.#ofAll.size === 0 && Atomics.load(cells, cellOf(collectable, cells)) < oldest) return false;
    // The next full scan finds the blobs beyond the limit.
    if (this.#skipped.size < gcLimits.gcCandidatesCountMax) this.#skipped.add(hashKey(collectable));
    return true;
  }

  #releaseSkipped(): void {
    const skipped = this.#skipped;
    if (skipped.size === 0) return;
    this.#skipped = new Set();
    this.release({
      async mark(marks) {
        for (const key of skipped) marks.add(hashOfKey(key));
        return true;
      },
    });
  }
}
