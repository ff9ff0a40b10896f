// Clean-up jobs remove empty directories at any time, so code that adds a file to one must be able to make it again.

import { dirname } from 'node:path';
import { isError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import type { FileSystem } from './file-system.js';

/** Whether a call of a `FileSystem` has failed because a part of its path does not exist. */
export function isAbsent(error: unknown): boolean {
  return isError(error) && systemCode(error.cause) === 'ENOENT';
}

/**
 * Runs `add`, and again after making `directory` if that is gone. It makes nothing if `home`, an ancestor that always has files,
 * is gone or empty, as after an unmount.
 */
export async function remakingDirectory<T>(
  fs: FileSystem,
  directory: string,
  add: () => Promise<T>,
  home = dirname(directory),
): Promise<T> {
  try {
    return await add();
  } catch (error) {
    if (!isAbsent(error) || (await fs.list(home)).length === 0) throw error;
    await fs.makeDirectory(directory);
    return add();
  }
}
