// Reads the blocks of a short range synchronously if the file allows it, and everything else in the thread pool.

import { storeLimits } from '../../base/limits/store.js';
import type { OpenFile } from './file-system.js';

const { promptRangeBytesMax } = storeLimits;

/** Like `OpenFile.read`. */
export function readPromptly(
  file: Pick<OpenFile, 'read' | 'readNow'>,
  target: Uint8Array,
  position: number,
): number | Promise<number> {
  const isRead = target.length <= promptRangeBytesMax && fillNow(file, target, position);
  return isRead ? target.length : file.read(target, position);
}

/** Returns whether synchronous reads have filled the target. It stops at the first that the file declines. */
export function fillNow(file: Pick<OpenFile, 'readNow'>, target: Uint8Array, position: number): boolean {
  for (let at = 0; at < target.length; at += promptRangeBytesMax) {
    const part = target.subarray(at, at + promptRangeBytesMax);
    if (file.readNow?.(part, position + at) !== part.length) return false;
  }
  return true;
}
