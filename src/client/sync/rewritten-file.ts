// Tells a file that has only grown while a sync read it, such as a log, from one that a program was rewriting. What the
// sync has read of the first is a true prefix. What it has read of the second may mix two states.

import { type Digest, hashesEqual } from '../../base/digest.js';
import { statFile } from '../local/file-stats.js';
import { hashFile } from '../local/hash-file.js';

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
