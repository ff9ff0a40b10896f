// Reads and sets modification times with the millisecond precision of trees. Node represents file times as doubles,
// whose resolution is about a quarter of a microsecond.

import { fstatSync, futimesSync, lstatSync } from 'node:fs';
import { toTreeTime } from '../../format/tree/tree-item.js';

/** Converts a file's `mtimeMs` to the time that a tree records. */
export function treeTimeOf(path: string, mtimeMs: number): number {
  return toTreeTime(isJustBelow(path, mtimeMs) ? mtimeMs - 1 : mtimeMs);
}

/** Whether `mtimeMs` was rounded up to a whole millisecond by the conversion to a double. */
function isJustBelow(path: string, mtimeMs: number): boolean {
  if (!Number.isInteger(mtimeMs)) return false;
  const stats = lstatSync(path, { bigint: true, throwIfNoEntry: false });
  const missing = BigInt(mtimeMs) * 1_000_000n - (stats?.mtimeNs ?? 0n);
  return missing > 0n && missing < 1000n;
}

/** Throws file system errors; EPERM if the file belongs to another user. */
export function setTreeTime(fd: number, time: number): void {
  // Node truncates to nanoseconds, so compensate for a double that is below the time. Pass a string,
  // because Node treats a negative number as the current time.
  const nearest = time / 1000;
  const seconds = String(Number.isInteger(nearest) ? nearest : nearest + Math.abs(nearest) * Number.EPSILON);
  futimesSync(fd, fstatSync(fd).atime, seconds);
}
