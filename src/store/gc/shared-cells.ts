// Monotonically increasing counters in memory that all threads share. Each cell stands for all blobs that hash to it.

import type { BlobHash } from '../../base/digest.js';

/** The length is a power of two. */
export type SharedCells = Uint32Array<SharedArrayBuffer>;

/** The index of the blob's cell. Uses different bytes of the hash than the store's index does. */
export function cellOf(hash: BlobHash, cells: SharedCells): number {
  return (hash[9]! | (hash[10]! << 8) | (hash[11]! << 16) | (hash[12]! << 24)) & (cells.length - 1);
}

/** Atomically raises the blob's cell to at least `value`. */
export function raise(cells: SharedCells, hash: BlobHash, value: number): void {
  raiseAt(cells, cellOf(hash, cells), value);
}

export function raiseAt(cells: SharedCells | Int32Array, cell: number, value: number): void {
  for (let seen = Atomics.load(cells, cell); seen < value;) {
    const before = Atomics.compareExchange(cells, cell, seen, value);
    if (before === seen) return;
    seen = before;
  }
}
