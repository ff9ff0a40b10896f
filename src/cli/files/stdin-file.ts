// Spools standard input to a temporary file, because its digest must be known before the upload. The caller must remove
// the file.

import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import type { TemporaryFile } from '../../client/local/copy-file.js';

export async function spoolStdin(signal: AbortSignal): Promise<TemporaryFile> {
  const directory = await makeScratchDirectory();
  const remove = () => rm(directory, { recursive: true, force: true });
  const path = join(directory, 'stdin');
  try {
    const file = await open(path, 'wx', 0o600);
    try {
      for await (const piece of abortable(process.stdin, signal)) await file.appendFile(piece);
    } finally {
      await file.close();
    }
    return { path, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Stops waiting for an idle terminal or pipe when the signal is aborted. */
async function* abortable(input: NodeJS.ReadStream, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const stop = () => input.destroy();
  signal.addEventListener('abort', stop);
  try {
    if (signal.aborted) stop();
    for await (const piece of input) yield piece as Uint8Array;
  } catch (error) {
    throw signal.aborted ? new CairnError('canceled', 'canceled') : error;
  } finally {
    signal.removeEventListener('abort', stop);
  }
}
