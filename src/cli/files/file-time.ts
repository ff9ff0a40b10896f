// When files were modified, as trees keep it: read and set to the millisecond. Node
// reports times of files as doubles, which are good for a quarter of a microsecond.

import { fstatSync, futimesSync, lstatSync } from 'node:fs';
import { toTreeTime } from '../../format/tree/tree-item.js';

/** The tree's time for the file at a path, whose `mtimeMs` is given. */
export function treeTimeOf(path: string, mtimeMs: number): number {
  return toTreeTime(isJustBelow(path, mtimeMs) ? mtimeMs - 1 : mtimeMs);
}

/** Whether a time that looks like a whole millisecond is really just below it. */
function isJustBelow(path: string, mtimeMs: number): boolean {
  if (!Number.isInteger(mtimeMs)) return false;
  const stats = lstatSync(path, { bigint: true, throwIfNoEntry: false });
  const missing = BigInt(mtimeMs) * 1_000_000n - (stats?.mtimeNs ?? 0n);
  return missing > 0n && missing < 1000n;
}

/** Throws the file system's errors: EPERM if only another user may set the time. */
export function setTreeTime(fd: number, time: number): void {
  // Node cuts the time off to whole microseconds, so it must not be too low by the rounding
  // error of a double. It is a text because Node takes a negative number for the present.
  const seconds = String((time / 1000) * (1 + Number.EPSILON));
  futimesSync(fd, fstatSync(fd).atime, seconds);
}
