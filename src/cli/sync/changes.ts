// cairn changes: prints how a directory differs from its version, and reads only the files that have changed.

import { resolve } from 'node:path';
import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { folderArgument } from '../../client/arguments.js';
import type { ResolvedTree } from '../../client/services/named-tree-client.js';
import { baseVersionOf } from '../../client/sync/directory-origin.js';
import { withIgnoreFiles } from '../../client/sync/ignore-file.js';
import { previewSync } from '../../client/sync/preview-sync.js';
import { realDirectory } from '../../client/sync/real-directory.js';
import { statCachePath } from '../../client/sync/stat-cache.js';
import { SyncReader } from '../../client/sync/sync-reader.js';
import { diffPath } from '../../format/tree/diff-trees.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { resolveTree, treeHelp } from '../command/tree-argument.js';
import { showChanges } from '../diff.js';
import { formatPath } from '../terminal/format.js';
import { addExcludeOptions, type ExcludeFlags, readExcludes } from './exclude-options.js';
import { SyncReports } from './sync-reports.js';

interface ChangesFlags extends ExcludeFlags {
  readonly path?: string;
}

export function addChangesCommand(program: Command): void {
  const command = addClientCommand(program, 'changes', {
    summary: 'list what a sync of a directory would change',
    details: [
      'Compares the directory with the version of its last checkout or sync. It reads only the files whose attributes have changed since, obeys .cairnignore, and stores nothing.',
      'Prints the lines of "cairn diff", with the paths of the tree. Exits with 0 if nothing differs, and otherwise with 1.',
    ],
    examples: ['cairn changes work', 'cairn changes today sales --path 2026/01/05'],
  })
    .argument('[directory]', 'directory to compare', '.')
    .argument('[tree]', `compare with this instead: ${treeHelp}`)
    .option('--path <path>', 'the directory is only this folder of the tree');
  addExcludeOptions(command, 'skip').action(withContext(changes));
}

async function changes(
  context: CommandContext,
  path: string,
  text: string | undefined,
  flags: ChangesFlags,
): Promise<void> {
  const { client, clock, signal } = context;
  const directory = realDirectory(resolve(path));
  const { tree: before, name } =
    text === undefined ? await ownVersion(context, directory) : await resolveTree(context, text);
  const recorded = name === undefined ? undefined : baseVersionOf(directory, name)?.folder || undefined;
  const into = flags.path === undefined ? recorded : folderArgument(flags.path, '--path');
  const patterns = (await readExcludes(flags))?.patterns ?? [];
  const excludes = await withIgnoreFiles({ client, signal, directory, name, into }, patterns);
  const { onProblem, onChanged, onWarning } = new SyncReports(context);
  const [reader, memory] = [new SyncReader(), statCachePath(directory)];
  const deps = { client, clock, signal, reader, directory, memory, into, excludes, onProblem, onChanged, onWarning };
  const { tree, nodes } = await previewSync({ ...deps, asParts: true }).finally(() => reader.close());
  await showChanges(context, diffPath(nodes, before, tree, into ?? ''));
}

async function ownVersion(context: CommandContext, directory: string): Promise<ResolvedTree> {
  const base = baseVersionOf(directory);
  if (base === undefined) {
    const message = `${directory} is no checkout or sync of a named tree: give the tree to compare it with`;
    throw new CairnError('failed_precondition', message);
  }
  const { name, version, tree } = base;
  context.log(`comparing with ${formatPath(`${name}@${version}`)}`);
  if (base.isInterrupted || base.unsettled?.size)
    context.log('warning: the last checkout is unfinished or has conflicts, so some of these changes may not be yours');
  if (tree === undefined) return resolveTree(context, `${name}@${version}`);
  // The tree outlasts its version until the next GC.
  if ((await context.client.stat([tree], { signal: context.signal }))[0] !== undefined) return { name, tree };
  const message = `${name}@${version}, which the directory is based on, is removed: give ${name} as the tree to compare it with`;
  throw new CairnError('not_found', message);
}
