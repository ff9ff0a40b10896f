// Directories that hold secrets are for their owner alone. Cairn creates them so; it does not change the mode of one that is in use,
// since its operator may have chosen it, and warns instead.

import { chmod, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { Logger } from '../../base/logger.js';
import { nodeFileSystem, privateFileSystem } from '../../lib/log/node-file-system.js';

/** Creates a private directory, or makes an existing one private where this user may. Its parents get the usual modes. */
export async function makePrivateDirectory(directory: string): Promise<void> {
  await nodeFileSystem.makeDirectory(dirname(resolve(directory)));
  await privateFileSystem.makeDirectory(directory);
  // The caller's `warnIfOpen` reports a directory that stays open.
  await chmod(directory, 0o700).catch(() => {});
}

/** Warns if other users have access to the directory. One that does not exist, or whose parent is private, is not open. */
export async function warnIfOpen(logger: Pick<Logger, 'warn'>, given: string): Promise<void> {
  // Windows has no such modes.
  if (process.platform === 'win32') return;
  const directory = resolve(given);
  if (!(await isOpen(directory)) || !(await isOpen(dirname(directory)))) return;
  const quoted = /^[\w./-]+$/.test(directory) ? directory : `'${directory.replaceAll("'", `'\\''`)}'`;
  logger.warn(
    { directory },
    `other users of this machine can read the secrets of accounts: run chmod -R go-rwx ${quoted}`,
  );
}

function isOpen(directory: string): Promise<boolean> {
  return stat(directory).then(
    ({ mode }) => (mode & 0o077) !== 0,
    () => false,
  );
}
