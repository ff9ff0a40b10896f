// Files that others write to while they are read. As with tar, what was read is stored,
// and the exit code tells that it may be half of one state and half of another.

import { open, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import type { CommandContext } from '../command/command-context.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { fileChunks, unreadable } from '../terminal/file-chunks.js';
import { formatPath } from '../terminal/format.js';
import type { TemporaryFile } from './stdin-file.js';

export function tellChanged({ note, endWith }: Pick<CommandContext, 'note' | 'endWith'>, name: string): void {
  note(`warning: ${formatPath(name)} changed while it was read; what was read is stored`, { name });
  endWith(exitCodes.failed);
}

/**
 * Copies a file that keeps changing between its hashing and its sending; the copy has the same
 * rights. Throws `failed_precondition` if it cannot be made, or if there is no room for it.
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
