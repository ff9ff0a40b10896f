// Copies leases and times of last use out of a process, and into another. Main thread only.

import { gcLimits } from '../../base/limits/gc.js';
import { type Leases, timeMax } from './leases.js';
import { field, flag } from './use-table.js';

export interface SavedLeases {
  /** The lease time of the copy. */
  readonly now: number;
  /** The expiry of the blobs that `blobs` does not list. */
  readonly assumed: number;
  /** For each blob, the two words of its key, its rank and its expiry. */
  readonly blobs: Int32Array;
  /** Pairs of a cell and an expiry, which all blobs of the cell have at least. */
  readonly cells: Int32Array;
  /** Only in a checkpoint of a running server: its session on a shared bucket, or else the empty string. */
  readonly session?: string | undefined;
}

export const savedBlobWords = 4;

/** Writes an entry to `blobs`, and returns the offset after it. */
export function copyEntry(leases: Leases, entry: number, blobs: Int32Array, at: number): number {
  blobs[at] = leases.table.get(entry, field.low);
  blobs[at + 1] = leases.table.get(entry, field.high);
  blobs[at + 2] = leases.rankAt(entry);
  blobs[at + 3] = leases.expiryAt(entry);
  return at + savedBlobWords;
}

export function copyLeases(leases: Leases): SavedLeases {
  const { table, shared, now } = leases;
  const { last } = table;
  const blobs = new Int32Array(savedBlobWords * last);
  let at = 0;
  for (let entry = 1; entry <= last; entry++) {
    if (table.has(entry, flag.allocated)) at = copyEntry(leases, entry, blobs, at);
  }
  const assumed = shared.assumed[0]!;
  // After a census, the entries have the ranks, and only the active leases of the cells matter.
  const cells = shared.hasCells[0] === 0 ? new Int32Array(0) : cellsAbove(shared.cells, assumed || now);
  return { now, assumed, blobs: blobs.subarray(0, at), cells };
}

/** Bounds the size of a copy for `mergeLeases`. The blobs beyond the limit keep only their active leases, in cells. */
export function boundedCopy(saved: SavedLeases): SavedLeases {
  const { now, blobs } = saved;
  const end = savedBlobWords * gcLimits.handedOverBlobsCountMax;
  if (blobs.length <= end) return saved;
  const cells = new Int32Array(gcLimits.leaseCellsCount);
  for (let at = 0; at < saved.cells.length; at += 2) cells[saved.cells[at]!] = saved.cells[at + 1]!;
  for (let at = end; at < blobs.length; at += savedBlobWords) {
    const cell = blobs[at]! & (cells.length - 1);
    cells[cell] = Math.max(cells[cell]!, blobs[at + 3]!);
  }
  return { ...saved, blobs: blobs.subarray(0, end), cells: cellsAbove(cells, now) };
}

/** Returns pairs of a cell and its expiry. */
function cellsAbove(cells: Int32Array, expiry: number): Int32Array {
  const pairs = new Int32Array(2 * cells.length);
  let at = 0;
  for (let cell = 0; cell < cells.length; cell++) {
    if (cells[cell]! <= expiry) continue;
    pairs[at++] = cell;
    pairs[at++] = cells[cell]!;
  }
  return pairs.subarray(0, at);
}

/** Gives every blob this expiry. Must precede all leases. */
export function resetLeases({ table, shared }: Leases, expiry: number): void {
  Atomics.store(shared.assumed, 0, expiry);
  for (let entry = table.last; entry > 0; entry--) table.set(entry, field.lease, expiry);
}

/**
 * Continues with the leases of the previous process. Must precede all leases. The clock resumes at the copy, which extends
 * every lease by the time since then. `onLoaded` gets the entry of each listed blob, or 0 if it has none.
 */
export function restoreLeases(leases: Leases, saved: SavedLeases, onLoaded?: (entry: number) => void): void {
  const { blobs, cells } = saved;
  leases.shared.now[0] = saved.now;
  resetLeases(leases, saved.assumed);
  for (let at = 0; at < cells.length; at += 2) leases.raiseCell(cells[at]!, cells[at + 1]!);
  for (let at = 0; at < blobs.length; at += savedBlobWords) {
    const entry = leases.raise(blobs[at]!, blobs[at + 1]!, field.use, blobs[at + 2]!);
    if (entry === 0) leases.raiseCell(blobs[at]!, blobs[at + 3]!);
    else leases.table.set(entry, field.lease, blobs[at + 3]!);
    onLoaded?.(entry);
  }
}

/** Merges in the leases of another server, except the assumed one. */
export function mergeLeases(leases: Leases, { now, blobs, cells }: SavedLeases): void {
  const shift = leases.now - now + 1;
  const shifted = (time: number) => (time === 0 ? 0 : Math.min(time + shift, timeMax));
  for (let at = 0; at < cells.length; at += 2) leases.raiseCell(cells[at]!, shifted(cells[at + 1]!));
  for (let at = 0; at < blobs.length; at += savedBlobWords) {
    leases.raise(blobs[at]!, blobs[at + 1]!, field.use, shifted(blobs[at + 2]!));
    leases.raise(blobs[at]!, blobs[at + 1]!, field.lease, shifted(blobs[at + 3]!));
  }
}
