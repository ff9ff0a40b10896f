// cairn checkout: writes a tree into a directory. The whole tree is validated before anything is written. Files are
// compared by size and BLAKE3 hash, unless they are untouched since the last checkout, and only those that differ are replaced. Each file is verified
// and then renamed into place, so a checkout can be interrupted and rerun; the next run continues large files.
// Nothing outside the directory is modified: see client/checkout/safe-directory.ts. Concurrent checkouts into one
// directory are not supported.

import type { Command } from 'commander';
import { formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type CheckoutContext, type CheckoutSum, checkoutInto } from '../../client/checkout/checkout-directory.js';
import { type CheckoutFlags, checkedFlags } from '../../client/checkout/checkout-flags.js';
import type { KeptReason } from '../../client/checkout/plan-checkout.js';
import type { ResolvedTree } from '../../client/services/named-tree-client.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { keepHeapSmall } from '../command/small-heap.js';
import { resolveTree, treeHelp } from '../command/tree-argument.js';
import { addDeltaOption } from '../delta/delta-options.js';
import { TransferMeter } from '../delta/transfer-meter.js';
import { addExcludeOptions, type ExcludeFlags, readExcludes } from '../sync/exclude-options.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';

/** Paths that a checkout lists as left unchanged. Further ones are only counted. */
const keptPathsShownCountMax = 100;

type Flags = CheckoutFlags & ExcludeFlags;

const collect = (path: string, earlier: readonly string[] = []) => [...earlier, path];

export function addCheckoutCommand(program: Command): void {
  const command = addClientCommand(program, 'checkout', {
    summary: 'download a tree into a directory',
    details: [
      'Compares existing files by size and hash, unless their attributes are unchanged since the last checkout, and writes only those that differ. Of a changed file it fetches only the chunks that the old one lacks. An interrupted checkout continues when it is run again. File times are restored if the tree has them; see "cairn sync --times".',
      'The directory keeps its base in .cairn: what its last checkout wrote, or its last named sync stored. Unchanged entries of the base are replaced, and are removed if the new version of the same name lacks them.',
      'Any other conflicting entry, such as a locally edited file, is reported and left in place unless --force is given, and the exit code is 1.',
      "Other entries that are not in the tree stay unless --delete is given and the whole tree has been written. --delete also removes an entry whose type differs from the tree's, such as a directory in place of a file. What the named version or the directory's last sync excluded or could not store is neither deleted nor replaced.",
      "--update applies only what has changed since the directory's base, including deletions, and keeps all local changes. A path that both sides have changed is a conflict: it keeps its local state, and the exit code is 1, until --mine or --theirs settles it.",
      'A replaced file keeps its permissions, and a new one follows the umask. Never writes or deletes outside the directory, and does not follow symbolic links inside it.',
    ],
    examples: [
      'cairn checkout site ./site',
      'cairn checkout site@3 ./site --delete --dry-run',
      'cairn checkout sales january --path 2026/01',
      'cairn checkout sales work --update',
    ],
  })
    .argument('<tree>', treeHelp)
    .argument('<directory>', 'target directory; created if missing')
    .option('--path <path>', 'fetch only this folder of the tree')
    .option('--update', "apply the changes since the directory's version, and keep the local ones")
    .option(
      '--mine <path>',
      'with --update: keep the local side of the conflicts at or below this path (repeatable)',
      collect,
    )
    .option('--theirs <path>', "with --update: take the version's side of those conflicts (repeatable)", collect)
    .option('--delete', 'delete entries that are not in the tree, including local ones, unless excluded')
    .option('--delete-excluded', 'allow --delete and --force to remove entries that a sync left out')
    .option('--force', 'overwrite entries that were created or edited locally')
    .option('--export', 'write only the entries of the tree, and no .cairn')
    .option('--no-cache', 'hash every file, even if it appears unchanged since the last checkout')
    .option('--dry-run', 'print the changes without making them');
  addExcludeOptions(addDeltaOption(command), 'neither write nor delete').action(withContext(checkout));
}

async function checkout(context: CommandContext, text: string, directory: string, given: Flags): Promise<void> {
  const flags = { ...given, ...checkedFlags(given, '--') };
  const { client, clock } = context;
  const startedAt = clock.monotonic();
  const meter = new TransferMeter(client, 'received');
  const source = await resolveTree(context, text);
  const sum = await checkoutAndReport(context, source, directory, flags, meter);
  const seconds = (clock.monotonic() - startedAt) / 1000;
  const transfer = meter.counts();
  if (context.json)
    context.output.line(
      JSON.stringify({ tree: formatHash(source.tree), version: source.version, directory, ...sum, transfer, seconds }),
    );
  else context.log(summary(source, sum, meter, seconds, flags));
}

async function checkoutAndReport(
  context: CommandContext,
  source: ResolvedTree,
  directory: string,
  flags: Flags,
  { onReused }: TransferMeter,
): Promise<CheckoutSum> {
  const { client, signal, json, output, log, fail } = context;
  let keptCount = 0;
  const reporting: CheckoutContext = {
    client,
    clock: context.clock,
    signal,
    onReused,
    startProgress: () => context.startProgress('checkout'),
    onProblem: (path, error) => fail(error, { path }),
    onWarning: (message) => log(`warning: ${message}`),
    onPreview: (path, action) => output.line(json ? JSON.stringify({ action, path }) : `${action} ${formatPath(path)}`),
    onKept: (path, reason) => {
      if (++keptCount > keptPathsShownCountMax) return;
      const why = explainKept(path, reason);
      fail(new CairnError('failed_precondition', `${formatPath(path)} was not replaced: ${why}`), { path });
    },
  };
  keepHeapSmall(context.clock);
  const sum = await checkoutInto(reporting, source, directory, flags, await readExcludes(flags));
  const more = keptCount - keptPathsShownCountMax;
  if (more > 0) log(`${count(more, 'more entry was', 'more entries were')} not replaced`);
  return sum;
}

function explainKept(path: string, reason: KeptReason): string {
  if (reason === 'excluded') return 'it is excluded or contains excluded entries; see --delete-excluded';
  if (reason === 'local') return 'it was created or edited locally; --force replaces it';
  const word = /^[\w./-]+$/.test(path) ? path : 'PATH';
  return `both sides have changed it; add --mine ${word} to keep the local state, or --theirs ${word} to take the version's`;
}

function summary(
  { name, version }: ResolvedTree,
  sum: CheckoutSum,
  meter: TransferMeter,
  seconds: number,
  { dryRun, update }: CheckoutFlags,
): string {
  const parts = [
    `${sum.written} written (${dryRun ? formatBytes(sum.bytesWritten) : meter.describe(sum.bytesWritten)})`,
    ...(update ? [] : [`${sum.unchanged} unchanged`]),
    ...(sum.modesChanged > 0 ? [`${sum.modesChanged} with mode updated`] : []),
    ...(sum.timesChanged > 0 ? [`${sum.timesChanged} with time updated`] : []),
    ...(sum.removed > 0 ? [`${sum.removed} removed`] : []),
    ...(sum.kept > 0 ? [`${sum.kept} ${update ? 'in conflict' : 'not replaced'}`] : []),
    ...(sum.excluded > 0 ? [`${sum.excluded} excluded`] : []),
    ...(sum.failed > 0 ? [`${sum.failed} failed`] : []),
  ];
  const extra = sum.extra > 0 ? `; ${count(sum.extra, 'entry', 'entries')} not in the tree left in place` : '';
  const done = update
    ? `${dryRun ? 'would update' : 'updated'} to ${name}@${version}`
    : `${dryRun ? 'would check' : 'checked'} out ${count(sum.entries, 'entry', 'entries')}`;
  return `${done}: ${parts.join(', ')}, in ${seconds.toFixed(1)} s${extra}`;
}
