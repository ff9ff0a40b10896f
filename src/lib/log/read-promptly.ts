// Reads the blocks of a short range synchronously if the file allows it, and everything else in the thread pool.

import { storeLimits } from '../../base/limits/store.js';
import type { OpenFile } from './file-system.js';

const { promptReadBytesMax } = storeLimits;

/** Like `OpenFile.read`. */
export function readPromptly(
  file: Pick<OpenFile, 'read' | 'readNow'>,
  target: Uint8Array,
  position: number,
): number | Promise<number> {
  if (target.length > 2 * promptReadBytesMax) return file.read(target, position);
  for (let at = 0; at < target.length; at += promptReadBytesMax) {
    const part = target.subarray(at, at + promptReadBytesMax);
    if (file.readNow?.(part, position + at) !== part.length) return file.read(target, position);
  }
  return target.length;
}
