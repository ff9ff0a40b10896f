// Rereads a small file that was just hashed. It is in the page cache, so a synchronous read is much faster than a round
// trip through the thread pool.

import { closeSync, openSync, readSync } from 'node:fs';

/** The file's first `size` bytes, or all if there are fewer: it may have grown or shrunk since. */
export function readSmallFile(path: string, size: number): Uint8Array {
  const fd = openSync(path, 'r');
  try {
    const buffer = new Uint8Array(size);
    let filled = 0;
    for (let count = -1; count !== 0 && filled < size; filled += count) {
      count = readSync(fd, buffer, filled, size - filled, null);
    }
    return buffer.subarray(0, filled);
  } finally {
    closeSync(fd);
  }
}
