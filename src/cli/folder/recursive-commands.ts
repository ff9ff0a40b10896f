// The arguments of `file put -r` and `file get -r`: which directory goes with which folder.

import { realpath, stat } from 'node:fs/promises';
import { basename, normalize, posix, resolve } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { FileClient } from '../../client/files/file-client.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { refuseMisreadExcludes } from '../../client/sync/check-excludes.js';
import { publishedIgnoreFiles } from '../../client/sync/ignore-file.js';
import { describeUnmatched, Excludes } from '../../client/sync/sync-excludes.js';
import type { CommandContext } from '../command/command-context.js';
import { minReplicasOf, type ReplicasFlags } from '../command/replicas-option.js';
import { type ExcludeFlags, readExcludes } from '../sync/exclude-options.js';
import { folderPrefix } from './folder-argument.js';
import { FolderTransfer } from './folder-transfer.js';
import { getFolder } from './get-folder.js';
import { putFolder } from './put-folder.js';

export interface RecursiveFlags extends ExcludeFlags, ReplicasFlags {
  readonly name?: string;
  readonly keepPaths?: boolean;
  readonly followLinks?: boolean;
  readonly failIfExists?: boolean;
  readonly output?: string;
  readonly overwrite?: boolean;
}

export async function putRecursively(
  client: FileClient,
  context: CommandContext,
  paths: readonly string[],
  flags: RecursiveFlags,
): Promise<void> {
  const directories = new Map<string, string>();
  for (const path of paths) {
    const stats = await stat(path).catch((error) => Promise.reject(unreadable(path, error)));
    if (!stats.isDirectory()) throw new CairnError('invalid_argument', `${path} is not a directory: put it without -r`);
    const ownName = flags.keepPaths ? normalize(path).replace(/^\.\/?$/, '') : basename(resolve(path));
    const prefix = folderPrefix(flags.name ?? ownName);
    const other = [...directories].find(([taken]) => taken.startsWith(prefix) || prefix.startsWith(taken))?.[1];
    if (other !== undefined)
      throw new CairnError('invalid_argument', `${other} and ${path} would be stored in the same folder`);
    directories.set(prefix, path);
  }
  const options = { ifExists: flags.failIfExists ? 'fail' : 'version', copiesMin: minReplicasOf(flags) } as const;
  const patterns = (await readExcludes(flags))?.patterns ?? [];
  const [followsLinks, hasOtherPaths] = [flags.followLinks, paths.length > 1];
  const folders: { prefix: string; path: string; excludes: Excludes }[] = [];
  for (const [prefix, path] of directories) {
    const directory = await realpath(path);
    const excludes = new Excludes(patterns, publishedIgnoreFiles(directory));
    await refuseMisreadExcludes({ excludes, directory, followsLinks, hasOtherPaths, signal: context.signal });
    folders.push({ prefix, path, excludes });
  }
  await FolderTransfer.run(client, context, 'put', async (transfer) => {
    for (const { prefix, path, excludes } of folders)
      await putFolder(transfer, path, prefix, options, { isExcluded: excludes.isExcluded, followsLinks });
    const unmatched = folders.map(({ excludes }) => new Set(excludes.unmatched)).reduce((a, b) => a.intersection(b));
    if (unmatched.size > 0) context.log(`warning: ${describeUnmatched([...unmatched])}`);
  });
}

export async function getRecursively(
  client: FileClient,
  context: CommandContext,
  folder: string,
  { output, overwrite = false }: RecursiveFlags,
): Promise<void> {
  const prefix = folderPrefix(folder);
  const directory = output ?? posix.basename(prefix);
  if ((output === undefined ? ['', '.', '..'] : ['', '-']).includes(directory)) {
    throw new CairnError('invalid_argument', 'name the directory to write into with -o');
  }
  await FolderTransfer.run(client, context, 'got', (transfer) => getFolder(transfer, prefix, directory, overwrite));
}
