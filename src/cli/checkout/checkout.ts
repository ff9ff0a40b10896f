// cairn checkout: writes a tree into a directory. The whole tree is read and checked before anything is written. Then every
// entry that differs is replaced: files are compared by size and BLAKE3 hash, never by time alone, and what is the same is
// not touched. Every file appears under its name complete and verified, so a checkout may be interrupted at any moment and
// repeated: the next one finishes the job and removes what was left under temporary names. Nothing outside the directory is
// written or removed: see safe-directory.ts and place-entry.ts. Only one checkout at a time may work on a directory.

import type { Command } from 'commander';
import { formatHash, hashHex } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { treeSource } from '../../client/blobs/tree-source.js';
import { type NodeSource, TreeReader } from '../../format/tree/tree-reader.js';
import { addSharedOptions, type CommandContext, runCommand } from '../command/command-context.js';
import { treeHelp, treeOf } from '../command/tree-argument.js';
import { addExcludeOptions } from '../sync/sync-excludes.js';
import { count, formatBytes } from '../terminal/format.js';
import { type CheckoutSum, checkoutInto } from './checkout-directory.js';
import type { CheckoutFlags } from './checkout-guard.js';

export function addCheckoutCommand(program: Command): void {
  addExcludeOptions(addSharedOptions(program.command('checkout')), 'neither write nor remove')
    .description('make a directory what a tree says; writes only what differs, and may be interrupted and repeated')
    .argument('<tree>', treeHelp)
    .argument('<directory>', 'made when it is not there')
    .option('--delete', 'also remove what the tree does not have, whoever put it there, unless it is excluded')
    .option(
      '--delete-excluded',
      'let --delete and --force also remove what the last sync of the directory has excluded',
    )
    .option('--force', 'also replace what somebody else has put there or edited')
    .option('--dry-run', 'print what would be written, replaced, removed or given its mode or time, and change nothing')
    .addHelpText(
      'after',
      `
Existing files are compared by size and hash; what is the same is not touched. What an earlier checkout has written there,
or the last sync of the directory has stored, is replaced. Everything else that is in the way, such as a file that somebody has
edited, stays without --force: it is named, and the exit code is 1. What the tree does not have stays, unless --delete is given.
With --delete that is also what is of another kind than the tree's entry of the same name, such as a directory in the place of
a file. What the last sync of the directory by this user has excluded is neither removed nor replaced.
Nothing outside the directory is ever written or removed; symbolic links inside it are not followed.
Files get the times of a tree that has them; see cairn sync --times.`,
    )
    .action((tree: string, directory: string, flags: CheckoutFlags, command: Command) =>
      runCommand(command, (context) => checkout(context, tree, directory, flags)),
    );
}

async function checkout(context: CommandContext, text: string, directory: string, flags: CheckoutFlags): Promise<void> {
  const { client, signal, clock } = context;
  const startedAt = clock.monotonic();
  const tree = await treeOf(context, text);
  const reader = await TreeReader.open(remembering(treeSource(client, signal)), tree);
  // A tree that breaks a rule anywhere is refused before anything is written.
  for await (const _ of reader.items());
  const sum = await checkoutInto(context, { tree, reader }, directory, flags);
  const seconds = (clock.monotonic() - startedAt) / 1000;
  if (context.json) context.output.line(JSON.stringify({ tree: formatHash(tree), directory, ...sum, seconds }));
  else context.note(summary(sum, seconds, flags));
}

/** Keeps nodes in memory, as far as they fit, so that they are not asked for again. */
function remembering(source: NodeSource): NodeSource {
  const nodes = new Map<string, Uint8Array>();
  let bytes = 0;
  return async (hash) => {
    const name = hashHex(hash);
    const node = nodes.get(name) ?? (await source(hash));
    if (node !== undefined && !nodes.has(name) && bytes + node.length <= limits.rememberedNodesBytesMax) {
      nodes.set(name, node);
      bytes += node.length;
    }
    return node;
  };
}

function summary(sum: CheckoutSum, seconds: number, { dryRun }: CheckoutFlags): string {
  const parts = [
    `${sum.written} written (${formatBytes(sum.bytesWritten)})`,
    `${sum.unchanged} unchanged`,
    ...(sum.modesChanged > 0 ? [`${sum.modesChanged} given their mode`] : []),
    ...(sum.timesChanged > 0 ? [`${sum.timesChanged} given their time`] : []),
    ...(sum.removed > 0 ? [`${sum.removed} removed`] : []),
    ...(sum.kept > 0 ? [`${sum.kept} kept as they are`] : []),
    ...(sum.excluded > 0 ? [`${sum.excluded} excluded`] : []),
    ...(sum.failed > 0 ? [`${sum.failed} failed`] : []),
  ];
  const extra = sum.extra > 0 ? `; ${count(sum.extra, 'entry', 'entries')} not in the tree stayed` : '';
  return `${dryRun ? 'would check' : 'checked'} out ${count(sum.entries, 'entry', 'entries')}: ${parts.join(', ')}, in ${seconds.toFixed(1)} s${extra}`;
}
