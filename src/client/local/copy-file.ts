// Temporary copies of local files.

import { open, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import { fileChunks, unreadable } from './file-chunks.js';

export interface TemporaryFile {
  readonly path: string;
  remove(): Promise<void>;
}

/**
 * Makes a stable temporary copy, with the same mode and times, of a file that keeps changing between hashing and upload. Throws
 * `failed_precondition` if the copy fails, including for lack of space.
 */
export async function copyFile(path: string, signal: AbortSignal): Promise<TemporaryFile> {
  const directory = await makeScratchDirectory();
  const remove = () => rm(directory, { recursive: true, force: true });
  try {
    const { mode, atime, mtime } = await stat(path);
    const copy = await open(join(directory, 'file'), 'wx', (mode & 0o777) | 0o400);
    try {
      for await (const piece of fileChunks(path)) {
        if (signal.aborted) throw new CairnError('canceled', 'canceled');
        await copy.appendFile(piece);
      }
      await copy.utimes(atime, mtime);
    } finally {
      await copy.close();
    }
    return { path: join(directory, 'file'), remove };
  } catch (error) {
    await remove();
    throw error instanceof CairnError ? error : unreadable(path, error);
  }
}
