// cairn cat: writes one file of a tree to standard output. Symbolic links are resolved within the tree.

import type { Command } from 'commander';
import { CairnError, rethrowAsLost } from '../base/errors.js';
import { commandLimits } from '../base/limits/command.js';
import type { FileItem } from '../format/tree/tree-item.js';
import type { TreeReader } from '../format/tree/tree-reader.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { readTree } from './command/read-tree.js';
import { treeHelp } from './command/tree-argument.js';
import { notInTree } from './ls-tree.js';
import { formatPath } from './terminal/format.js';

export function addCatCommand(program: Command): void {
  addClientCommand(program, 'cat', {
    summary: 'write one file of a tree to standard output',
    details: ['Follows symbolic links within the tree.'],
    examples: ['cairn cat site index.html'],
  })
    .showHelpAfterError('(cat takes a tree and a path; `cairn get` reads a blob, `cairn file get` a named file)')
    .argument('<tree>', treeHelp)
    .argument('<path>', 'path of the file in the tree')
    .action(withContext((context, tree: string, path: string) => cat(context, tree, path)));
}

async function cat(context: CommandContext, text: string, path: string): Promise<void> {
  const { client, signal, output } = context;
  const { reader } = await readTree(context, text);
  const { digest } = await findFile(reader, path);
  try {
    const hold = client.readHold({ kind: 'blob', hash: digest.hash });
    for await (const piece of hold.during(client.get(digest, { signal }), digest.size)) await output.bytes(piece);
  } catch (error) {
    rethrowAsLost(error, formatPath(path));
  }
}

/** Resolves `..` and symbolic links as a file system would, with the tree as root. */
async function findFile(reader: TreeReader, path: string): Promise<FileItem> {
  const left = path.split('/').reverse();
  const resolved: string[] = [];
  let links = 0;
  while (left.length > 0) {
    const name = left.pop()!;
    if (name === '' || name === '.') continue;
    if (name === '..') {
      if (resolved.pop() === undefined)
        throw new CairnError('invalid_argument', `${formatPath(path)} leads out of the tree`);
      continue;
    }
    resolved.push(name);
    const item = await reader.find(resolved.join('/'));
    if (item === undefined) continue;
    if (item.kind === 'symlink') {
      if (++links > commandLimits.followedLinksCountMax) {
        throw new CairnError('failed_precondition', `${formatPath(path)} leads through too many symbolic links`);
      }
      resolved.pop();
      left.push(...item.target.split('/').reverse());
    } else if (left.some((rest) => rest !== '' && rest !== '.')) {
      throw notInTree(path);
    } else if (item.kind === 'file') {
      return item;
    }
  }
  const at = resolved.join('/');
  for await (const _ of reader.items({ path: at })) {
    throw new CairnError('failed_precondition', `${formatPath(path)} is a directory`);
  }
  throw at === '' ? new CairnError('failed_precondition', `${formatPath(path)} is a directory`) : notInTree(path);
}
