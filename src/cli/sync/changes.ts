// cairn changes: prints how a directory differs from its base, and reads only the files that have changed.

import { resolve } from 'node:path';
import type { Command } from 'commander';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { folderArgument } from '../../client/arguments.js';
import { type DirectoryBase, itemOf } from '../../client/sync/directory-base.js';
import { withIgnoreFiles } from '../../client/sync/ignore-file.js';
import { openBase } from '../../client/sync/import-base.js';
import { previewSync } from '../../client/sync/preview-sync.js';
import { realDirectory } from '../../client/sync/real-directory.js';
import { statCachePath } from '../../client/sync/stat-cache.js';
import { SyncReader } from '../../client/sync/sync-reader.js';
import { buildTree } from '../../format/tree/build-tree.js';
import { diffPath } from '../../format/tree/diff-trees.js';
import { inFolder } from '../../format/tree/folder-reader.js';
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
      'Compares the directory with its base: what its last checkout wrote, or its last named sync stored. It also works in a subfolder. It reads only the files whose attributes have changed since, obeys .cairnignore, and stores nothing.',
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
  const base = await openBase(directory, true);
  const given = text === undefined ? undefined : await resolveTree(context, text);
  if (given === undefined && base === undefined) {
    const message = `${directory} is no checkout or named sync: give the tree to compare it with`;
    throw new CairnError('failed_precondition', message);
  }
  const { name } = given ?? base!;
  const recorded = (name === base?.name && base?.folder) || undefined;
  const into = flags.path === undefined ? recorded : folderArgument(flags.path, '--path');
  const built = new Map<string, Uint8Array>();
  const before = given?.tree ?? (await treeOfBase(context, base!, into ?? '', built));
  const patterns = (await readExcludes(flags))?.patterns ?? [];
  const excludes = await withIgnoreFiles({ client, signal, directory, name, into }, patterns);
  const { onProblem, onChanged, onWarning } = new SyncReports(context);
  const [reader, memory] = [new SyncReader(), statCachePath(directory)];
  const deps = { client, clock, signal, reader, directory, memory, into, excludes, onProblem, onChanged, onWarning };
  const { tree, nodes } = await previewSync({ ...deps, asParts: true }).finally(() => reader.close());
  await showChanges(
    context,
    diffPath(async (hash) => built.get(hashKey(hash)) ?? nodes(hash), before, tree, into ?? ''),
  );
}

/** Builds the tree of the base's entries, which the server may never have had. Adds its nodes to `built`. */
async function treeOfBase(
  { log }: CommandContext,
  base: DirectoryBase,
  folder: string,
  built: Map<string, Uint8Array>,
): Promise<BlobHash> {
  if (base.name !== undefined) log(`comparing with ${formatPath(`${base.name}@${base.version}`)}`);
  const unfinished = (cause?: unknown) =>
    new CairnError('failed_precondition', 'the last checkout of the directory is unfinished: run it again', { cause });
  const items = Iterator.from(base.entries()).map((entry) => {
    const item = itemOf(entry);
    if (item === undefined) throw unfinished();
    return inFolder(folder, item);
  });
  const { digest } = await buildTree(items, ({ hash }, bytes) => void built.set(hashKey(hash), bytes)).catch(
    (error) => {
      // A path has several states.
      throw errorCode(error) === 'invalid_argument' ? unfinished(error) : error;
    },
  );
  return digest.hash;
}
