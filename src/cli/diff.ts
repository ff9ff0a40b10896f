// cairn diff: prints how two trees differ. Exit codes follow diff(1).

import type { Command } from 'commander';
import { hashesEqual } from '../base/digest.js';
import { treeSource } from '../client/blobs/tree-source.js';
import type { Difference } from '../client/checkout/entry-worker.js';
import { diffTrees, type TreeChange, timesDiffer } from '../format/tree/diff-trees.js';
import type { TreeItem } from '../format/tree/tree-item.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { readTree } from './command/read-tree.js';
import { treeHelp } from './command/tree-argument.js';
import { itemJson } from './ls-tree.js';
import { exitCodes } from './terminal/exit-codes.js';
import { formatPath } from './terminal/format.js';

export function addDiffCommand(program: Command): void {
  addClientCommand(program, 'diff', {
    summary: 'compare two trees',
    details: [
      'Prints "A path" (added), "D path" (deleted) or "M path" (modified). If more than the content changed, an M line lists the changes: "M path (mode)", "M path (content, mode)", "M path (type)", or "M path (time)" if both trees record times.',
      'Like diff(1), exits with 0 if the trees are equal and with 1 if they differ.',
    ],
    examples: ['cairn diff site@1 site'],
  })
    .argument('<before>', treeHelp)
    .argument('<after>', 'the tree to compare it with')
    .action(withContext((context, before: string, after: string) => diff(context, before, after)));
}

async function diff(context: CommandContext, before: string, after: string): Promise<void> {
  const [from, to] = [await readTree(context, before), await readTree(context, after)];
  await showChanges(context, diffTrees(treeSource(context.client, context.signal), from.tree, to.tree));
}

export async function showChanges(context: CommandContext, changes: AsyncIterable<TreeChange>): Promise<void> {
  const { json, output } = context;
  for await (const change of changes) {
    context.endWith(exitCodes.different);
    output.line(json ? JSON.stringify(changeJson(change)) : formatChange(change));
    await output.ready();
  }
}

function formatChange({ before, after }: TreeChange): string {
  if (before === undefined) return `A ${formatPath(after!.path)}`;
  if (after === undefined) return `D ${formatPath(before.path)}`;
  const differences = differencesOf(before, after).join(', ');
  return `M ${formatPath(after.path)}${differences === 'content' ? '' : ` (${differences})`}`;
}

function changeJson({ before, after }: TreeChange): object {
  const change = before === undefined ? 'added' : after === undefined ? 'deleted' : 'modified';
  return {
    change,
    path: (after ?? before)!.path,
    ...(before && after && { differences: differencesOf(before, after) }),
    ...(before && { before: itemJson(before) }),
    ...(after && { after: itemJson(after) }),
  };
}

function differencesOf(before: TreeItem, after: TreeItem): Difference[] {
  if (before.kind === 'file' && after.kind === 'file') {
    const differences: Difference[] = [];
    if (!hashesEqual(before.digest.hash, after.digest.hash)) differences.push('content');
    if (before.executable !== after.executable || before.readonly !== after.readonly) differences.push('mode');
    if (differences[0] !== 'content' && timesDiffer(before, after)) differences.push('time');
    return differences;
  }
  return [before.kind === after.kind ? 'content' : 'type'];
}
