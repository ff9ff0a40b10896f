// cairn ls: lists all blobs in digest order, or the entries of a tree in path order.

import type { Command } from 'commander';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { treeHelp } from './command/tree-argument.js';
import { type LsTreeFlags, lsTree } from './ls-tree.js';
import { digestJson } from './terminal/format.js';
import { joinWithSpaces } from './terminal/output.js';

export function addLsCommand(program: Command): void {
  addClientCommand(program, 'ls', {
    summary: 'list all blobs, or the entries of a tree',
    details: [
      'Without arguments, prints "blake3:<hex> <size>" for each blob, in digest order. With a tree, prints "mode size digest path" for each entry, in path order.',
    ],
    examples: ['cairn ls', 'cairn ls site images'],
  })
    .argument('[tree]', treeHelp)
    .argument('[path]', 'list only the entries at or below this path')
    .option('--times', 'print modification times before the paths, if the tree records them')
    .action(
      withContext((context, tree: string | undefined, path: string | undefined, flags: LsTreeFlags) =>
        tree === undefined ? ls(context, flags) : lsTree(context, tree, path, flags),
      ),
    );
}

async function ls({ client, signal, json, output }: CommandContext, { times }: LsTreeFlags): Promise<void> {
  if (times) throw new CairnError('invalid_argument', '--times requires a tree: blobs have no times');
  for await (const digest of client.list({ signal })) {
    if (json) output.line(JSON.stringify(digestJson(digest)));
    else output.row({ DIGEST: formatHash(digest.hash), SIZE: digest.size }, joinWithSpaces);
    await output.ready();
  }
}
