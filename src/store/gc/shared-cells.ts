// Numbers in memory of all threads, of which each stands for many blobs, and only grows.

import type { BlobHash } from '../../base/digest.js';

/** Their count is a power of two. */
export type SharedCells = Uint32Array<SharedArrayBuffer>;

/** Which of the cells is the blob's. Uses other bytes of the hash than those by which the store sorts its table. */
export function cellOf(hash: BlobHash, cells: SharedCells): number {
  return (hash[9]! | (hash[10]! << 8) | (hash[11]! << 16) | (hash[12]! << 24)) & (cells.length - 1);
}

/** Writes the number to the blob's cell, unless another thread has written a higher one. */
export function raise(cells: SharedCells, hash: BlobHash, value: number): void {
  const cell = cellOf(hash, cells);
  for (let seen = Atomics.load(cells, cell); seen < value; ) {
    const before = Atomics.compareExchange(cells, cell, seen, value);
    if (before === seen) return;
    seen = before;
  }
}
