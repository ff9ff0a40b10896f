// cairn gc: collects garbage, compresses blobs and shares their chunks now, instead of waiting for the background tasks.

import { type Command, Option } from 'commander';
import { CairnError } from '../../base/errors.js';
import type { CollectedBlobs, CollectPartsOptions, SavedSpace } from '../../client/services/retention-client.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { formatBytes } from '../terminal/format.js';

interface GcFlags {
  readonly trustMetadata?: boolean;
  readonly acceptLoss?: boolean;
  readonly evictUnclassified?: boolean;
  readonly forgetPaths?: boolean;
  readonly erase?: boolean;
  readonly deleteStandalone?: CollectPartsOptions['deleteStandalone'];
}

export function addGcCommand(program: Command): void {
  addClientCommand(program, 'gc', {
    summary: 'free space now: collect garbage, compress blobs and share their chunks',
    details: [
      'Deletes the collectable blobs that nothing references any more, such as the chunks of deleted files and the blobs of removed named trees. Standalone blobs stay.',
      'Then compresses all blobs and stores large ones as shared chunks, however recently they were used, and frees the dead space of the log. The server also does all this in the background, more slowly, and except in a cache only for cold blobs.',
      'The deleted size is that before compression and chunk sharing. It also shows how much less space the blobs take afterwards, unless they are in a bucket or work was left undone. That figure omits the dead space of earlier deletes.',
    ],
    examples: ['cairn gc'],
  })
    .option(
      '--trust-metadata',
      'collect even though the metadata was restored or replaced; deletes the data of all files and trees that it does not list',
    )
    .option(
      '--accept-loss',
      'collect even though the log has lost records; backups then prune the blobs that are still missing',
    )
    .option(
      '--evict-unclassified',
      'allow a cache to evict the unclassified blobs that an upgrade left, including git-lfs objects not pushed since',
    )
    .option(
      '--forget-paths',
      'also convert large blobs that `cairn path` has named, or may have named before an upgrade; their paths become invalid',
    )
    .option(
      '--erase',
      'also rewrite the whole log of every node, so that no deleted blob stays in a data directory; fails if one may be left',
    )
    .addOption(
      new Option(
        '--delete-standalone <which>',
        'with --erase, delete standalone blobs that no key or name references: those of removed cache keys and git-lfs objects (even if `cairn put` has stored the same bytes), all, or none',
      ).choices(['removed', 'all', 'none']),
    )
    .action(withContext(gc));
}

async function gc({ client, signal, json, output, log }: CommandContext, flags: GcFlags): Promise<void> {
  const { trustMetadata, acceptLoss, evictUnclassified, forgetPaths, erase, deleteStandalone } = flags;
  if (deleteStandalone && !erase) throw new CairnError('invalid_argument', '--delete-standalone needs --erase');
  const options = {
    trustMetadata,
    acceptLoss,
    evictUnclassified,
    forgetPaths,
    erase,
    deleteStandalone,
    saveSpace: true,
    signal,
  };
  let collected: CollectedBlobs = { blobs: 0, bytes: 0 };
  for await (const step of (await client.retention()).collect(options)) collected = step;
  if (json) return output.line(JSON.stringify(collected));
  const { blobs, bytes, space, erased, remains = [] } = collected;
  if (evictUnclassified) output.line('a cache may now evict the blobs of Cairn 0.2.0, once their leases have expired');
  output.line(`deleted ${blobs} ${blobs === 1 ? 'blob' : 'blobs'}, ${formatBytes(bytes)}`);
  if (space?.freedBytes !== undefined && (blobs > 0 || space.freedBytes > 0)) {
    const { freedBytes, storedBytes } = space;
    const change = `took ${formatBytes(storedBytes + freedBytes)}, and now take ${formatBytes(storedBytes)}`;
    output.line(`freed ${formatBytes(freedBytes)}: the ${storedNoun(space)} ${change}`);
  }
  if (erased) output.line('erased the content of all deleted blobs from the data directories');
  for (const remainder of remains) log(remainder);
  for (const line of space === undefined ? [] : describeSpace(space)) output.line(line);
}

function storedNoun({ nodeCount }: SavedSpace): string {
  return nodeCount > 1 ? `replicas on ${nodeCount} nodes` : 'blobs';
}

function* describeSpace(space: SavedSpace) {
  const { savedBytes, logicalBytes, storedBytes, keptPathBytes, obstacles } = space;
  if (savedBytes > 0 || storedBytes < logicalBytes) {
    const totals = `${formatBytes(logicalBytes)} of ${storedNoun(space)} take ${formatBytes(storedBytes)}`;
    yield `saved ${formatBytes(savedBytes)} by compression and shared chunks; ${totals}`;
  }
  if (keptPathBytes > 0) {
    yield `left ${formatBytes(keptPathBytes)} as it is, because programs may use its paths: see --forget-paths`;
  }
  for (const obstacle of obstacles) yield `not finished: ${obstacle}`;
}
