// A budget for work that a command does on its main thread, because starting a worker costs more than a few small
// files.

import { lstatSync } from 'node:fs';
import { commandLimits } from '../../base/limits/command.js';

/** Small directory entries that a command handles on the main thread before it starts worker threads. */
export const mainThreadEntriesCountMax = 64;

export class InlineBudget {
  #left: number = mainThreadEntriesCountMax;

  /** Whether these files fit the budget. After the first false, it always returns false. */
  takes<File>(files: readonly File[], bytesOf: (file: File) => number): boolean {
    this.#left -= files.length;
    // Check the count first, to avoid a stat call for each file of a large directory.
    if (this.#left < 0) return false;
    const bytes = files.reduce((sum, file) => sum + bytesOf(file), 0);
    if (bytes > commandLimits.mainThreadHashBytesMax) this.#left = -1;
    return this.#left >= 0;
  }
}

/** Returns 0 if the stat fails; reading the file will then fail too. */
export function sizeOf(path: string): number {
  try {
    return lstatSync(path).size;
  } catch {
    return 0;
  }
}
