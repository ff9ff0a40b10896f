// Tells a file that has only grown while a sync read it, such as a log, from one that a program was rewriting. What the
// sync has read of the first is a true prefix. What it has read of the second may mix two states.

import { type Clock, sleep } from '../../base/clock.js';
import { type Digest, hashesEqual } from '../../base/digest.js';
import { mib } from '../../base/units.js';
import { type FileStats, statFile } from '../local/file-stats.js';
import { hashFile } from '../local/hash-file.js';

/** A writer that pauses for this long counts as finished. */
const quietMilliseconds = 1000;

/** Whether a large file has shrunk, as when a program has truncated it to write it again. */
export function mayBeUnfinished(read: Digest, lastSize: number): boolean {
  return lastSize >= mib && read.size < lastSize;
}

/** Waits if the file was written a moment ago. Returns false if it has been written again since it had these attributes. */
export async function untilQuiet(clock: Clock, path: string, read: FileStats, signal: AbortSignal): Promise<boolean> {
  const age = clock.now() - read.mtime;
  if (Math.abs(age) < quietMilliseconds) await sleep(clock, quietMilliseconds - Math.max(0, age), signal);
  try {
    const { inode, size, mtime } = statFile(path);
    // A program that renames a new file into place has finished the old one.
    return inode !== read.inode || (size === read.size && mtime === read.mtime);
  } catch {
    return true;
  }
}

/** `read` is what the sync has read of the file, and `lastSize` its size at the sync before. Throws only `canceled`. */
export async function wasRewritten(
  path: string,
  read: Digest,
  lastSize: number,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    // A program has truncated the file, and was writing it again from its start.
    if (read.size < lastSize && read.size < statFile(path).size) return true;
    return !hashesEqual((await hashFile(path, signal, read.size)).hash, read.hash);
  } catch (error) {
    if (signal.aborted) throw error;
    return true;
  }
}
