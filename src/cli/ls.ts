// cairn ls: every blob, in order of digest; or the entries of a tree, in order of path.

import type { Command } from 'commander';
import { CairnError } from '../base/errors.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { treeHelp } from './command/tree-argument.js';
import { type LsTreeFlags, lsTree } from './ls-tree.js';
import { digestJson, formatDigest } from './terminal/format.js';

export function addLsCommand(program: Command): void {
  addSharedOptions(program.command('ls'))
    .description('print "blake3:<hex> <size>" for every blob, in order of digest; with a tree, what is in it')
    .argument('[tree]', `of a tree: ${treeHelp}; prints "mode size digest path" for each entry, in order of path`)
    .argument('[path]', 'only the entry at this path of the tree, or those below it')
    .option(
      '--times',
      'of a tree that has them: also print when files were modified, as in "mode size digest time path"',
    )
    .action((tree: string | undefined, path: string | undefined, flags: LsTreeFlags, command: Command) =>
      runCommand(command, (context) => (tree === undefined ? ls(context, flags) : lsTree(context, tree, path, flags))),
    );
}

async function ls({ client, signal, json, output }: CommandContext, { times }: LsTreeFlags): Promise<void> {
  if (times) throw new CairnError('invalid_argument', 'blobs have no times; --times is for a tree');
  for await (const digest of client.list({ signal })) {
    output.line(json ? JSON.stringify(digestJson(digest)) : formatDigest(digest));
    await output.room();
  }
}
