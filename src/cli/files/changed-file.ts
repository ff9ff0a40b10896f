// Handles files that are modified while they are read. As with tar, the bytes that were read are stored, and the exit
// code signals that they may be inconsistent.

import { open, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import type { CommandContext } from '../command/command-context.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { fileChunks, unreadable } from '../terminal/file-chunks.js';
import { formatPath } from '../terminal/format.js';
import type { TemporaryFile } from './stdin-file.js';

export function warnChanged({ log, endWith }: Pick<CommandContext, 'log' | 'endWith'>, name: string): void {
  log(`warning: ${formatPath(name)} changed while it was read; what was read is stored`, { name });
  endWith(exitCodes.failed);
}

/**
 * Makes a stable temporary copy, with the same mode, of a file that keeps changing between hashing and upload. Throws
 * `failed_precondition` if the copy fails, including for lack of space.
 */
export async function copyFile(path: string, signal: AbortSignal): Promise<TemporaryFile> {
  const directory = await makeScratchDirectory();
  const remove = () => rm(directory, { recursive: true, force: true });
  try {
    const { mode } = await stat(path);
    const copy = await open(join(directory, 'file'), 'wx', (mode & 0o777) | 0o400);
    try {
      for await (const piece of fileChunks(path)) {
        if (signal.aborted) throw new CairnError('canceled', 'canceled');
        await copy.appendFile(piece);
      }
    } finally {
      await copy.close();
    }
    return { path: join(directory, 'file'), remove };
  } catch (error) {
    await remove();
    throw error instanceof CairnError ? error : unreadable(path, error);
  }
}
