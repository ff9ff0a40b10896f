// Directories that hold secrets should be accessible only to their owner. Cairn creates them with that mode. For a
// directory in use it only warns, since the operator may have chosen the mode.

import { chmod, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { Logger } from '../../base/monitoring/logger.js';
import { shellWord } from '../../base/text/shell-word.js';
import { nodeFileSystem, ownFileSystem } from './node-file-system.js';

/** Creates a private directory, or makes an existing one private if permitted. Its parents get the default mode. */
export async function makePrivateDirectory(directory: string): Promise<void> {
  await nodeFileSystem.makeDirectory(dirname(resolve(directory)), { isStore: true });
  await ownFileSystem.makeDirectory(directory);
  // The caller's `warnIfOpen` reports a directory that stays open.
  await chmod(directory, 0o700).catch(() => {});
}

/** Warns if other users can access the directory, unless it does not exist or its parent is private. */
export async function warnIfOpen(logger: Pick<Logger, 'warn'>, given: string): Promise<void> {
  // Windows has no such modes.
  if (process.platform === 'win32') return;
  const directory = resolve(given);
  if (!(await isOpen(directory)) || !(await isOpen(dirname(directory)))) return;
  const quoted = shellWord(directory);
  logger.warn({ directory }, `other users of this machine can read account secrets: run chmod -R go-rwx ${quoted}`);
}

function isOpen(directory: string): Promise<boolean> {
  return stat(directory).then(
    ({ mode }) => (mode & 0o077) !== 0,
    () => false,
  );
}
