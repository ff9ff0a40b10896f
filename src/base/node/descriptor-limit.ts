// Divides the process's limit on open files among the caches that keep files open. Together they take less than three
// fifths, and leave the rest to connections and to the files in use.

import { readFileSync } from 'node:fs';

/** What Node raises the limit to on macOS, which has no /proc. */
const assumedDescriptorsCount = 10_240;

/** The workers divide each of their shares among themselves. */
const shares = { segments: 1 / 4, largeFiles: 1 / 16, workerSegments: 1 / 8, workerLargeFiles: 1 / 8 };

let limit: number | undefined;

/** How many files one of `threadsCount` such caches may keep open. */
export function descriptorsFor(cache: keyof typeof shares, threadsCount = 1): number {
  limit ??= readLimit();
  return Math.ceil((shares[cache] * limit) / threadsCount);
}

function readLimit(): number {
  try {
    return Number(
      /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? assumedDescriptorsCount,
    );
  } catch {
    return assumedDescriptorsCount;
  }
}
