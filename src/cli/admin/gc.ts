// cairn gc: runs a garbage collection now instead of waiting for the background collector.

import type { Command } from 'commander';
import type { CollectedBlobs } from '../../client/services/retention-client.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { formatBytes } from '../terminal/format.js';

interface GcFlags {
  readonly trustMetadata?: boolean;
  readonly evictUnclassified?: boolean;
}

export function addGcCommand(program: Command): void {
  addClientCommand(program, 'gc', {
    summary: 'garbage-collect unreferenced data of files and trees now',
    details: [
      'Deletes the collectable blobs that nothing references any more, such as the chunks of deleted files and the blobs of removed named trees. Standalone blobs stay. The server also does this in the background, more slowly.',
    ],
    examples: ['cairn gc'],
  })
    .option(
      '--trust-metadata',
      'collect even though the metadata was restored or replaced; deletes the data of all files and trees that it does not list',
    )
    .option(
      '--evict-unclassified',
      'allow a cache to evict blobs that version 0.2.0 stored under a SHA-256, including git-lfs objects not pushed since',
    )
    .action(withContext(gc));
}

async function gc(
  { client, signal, json, output }: CommandContext,
  { trustMetadata, evictUnclassified }: GcFlags,
): Promise<void> {
  let collected: CollectedBlobs = { blobs: 0, bytes: 0 };
  for await (const step of (await client.retention()).collect({ trustMetadata, evictUnclassified, signal }))
    collected = step;
  const { blobs, bytes } = collected;
  output.line(
    json ? JSON.stringify(collected) : `deleted ${blobs} ${blobs === 1 ? 'blob' : 'blobs'}, ${formatBytes(bytes)}`,
  );
}
