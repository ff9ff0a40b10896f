// Throttles files that are being written whenever a watch reads them, such as logs. Otherwise each scan would store
// another full copy. Such a file keeps its previous content in the tree for a while, or until the writing stops.

import type { Clock } from '../../base/clock.js';
import { statFile } from '../../client/local/file-stats.js';

/** How often a watch stores a file that keeps changing, and how long a file must be stable to be stored sooner. */
export const changingFileMilliseconds = 60_000;
export const fileStableMilliseconds = 2000;

export class RestlessFiles {
  /** When each file was last stored, by path. */
  readonly #storedAt = new Map<string, number>();
  #areResting = false;

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  /** Whether any file was skipped since the last call. */
  takeResting(): boolean {
    const areResting = this.#areResting;
    this.#areResting = false;
    return areResting;
  }

  /** Called for a file that was written to while it was read. */
  add(path: string): void {
    this.#storedAt.set(path, this.clock.now());
  }

  isResting(path: string, absolute: string): boolean {
    const storedAt = this.#storedAt.get(path);
    if (storedAt === undefined) return false;
    const now = this.clock.now();
    if (now - storedAt < changingFileMilliseconds && now - changedAt(absolute) < fileStableMilliseconds) {
      this.#areResting = true;
      return true;
    }
    this.#storedAt.delete(path);
    return false;
  }
}

function changedAt(path: string): number {
  try {
    return statFile(path).mtime;
  } catch {
    // The code that reads the file will report why.
    return Number.NEGATIVE_INFINITY;
  }
}
