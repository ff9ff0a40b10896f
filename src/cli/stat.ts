// cairn stat: prints the sizes of blobs.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { toDigest } from '../base/digest.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobsOf, digestHelp } from './command/digest-argument.js';
import { digestJson, formatDigest } from './terminal/format.js';

interface StatFlags {
  readonly checked?: boolean;
}

export function addStatCommand(program: Command): void {
  addClientCommand(program, 'stat', {
    summary: 'check that blobs exist and print their sizes',
    details: ['Prints "blake3:<hex> <size>" for each blob.'],
    examples: ['cairn stat ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .option('--checked', 'also print a time at or after which each blob was verified, or "-" if there is none')
    .action(withContext(stat));
}

async function stat(context: CommandContext, texts: readonly string[], { checked }: StatFlags): Promise<void> {
  const { client, signal, json, output, fail } = context;
  const hashes = await blobsOf(context, texts, fail);
  const found = await client.stat(hashes, { signal });
  for (const [i, hash] of hashes.entries()) {
    const stat = found[i];
    if (stat === undefined) {
      fail(...absent(hash));
      continue;
    }
    const digest = toDigest(hash, stat.size);
    const since = stat.checkedSince === undefined ? undefined : formatTime(stat.checkedSince);
    if (json) output.line(JSON.stringify({ ...digestJson(digest), checkedSince: since }));
    else output.line(`${formatDigest(digest)}${checked ? ` ${since ?? '-'}` : ''}`);
  }
}
