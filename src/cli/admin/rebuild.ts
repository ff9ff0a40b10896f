// cairn rebuild: makes the index of a stopped store anew from its log, or what the metadata knows of a bucket from the bucket.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import type { ServerConfig } from '../../server/config/config.js';
import type { RebuiltBucket } from '../../server/offline/rebuild.js';
import { loadServer } from '../command/load-server.js';
import { addBucketFlags, bucketConfigOf } from '../serve/bucket-flags.js';
import { exitCodeFor, exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes } from '../terminal/format.js';
import { print } from '../terminal/print.js';

interface RebuildFlags {
  readonly data: string;
  readonly json?: boolean;
  readonly meta?: string;
  readonly purge?: boolean;
}

export function addRebuildCommand(program: Command): void {
  const command = program
    .command('rebuild')
    .description(
      'rebuild the index of a stopped store from its log. With --store, rebuild it from the bucket while its servers run: ' +
        'removes the blobs whose objects are gone, and takes the bucket away from any other metadata',
    )
    .requiredOption('--data <directory>', 'where the blobs are kept; with --store, a directory that no server uses now')
    .option('--purge', 'with --store, also rewrite the objects that still hold bytes of deleted blobs')
    .option('--json', 'one JSON object instead of text')
    .action((_flags: object, rebuild: Command) => {
      // First, since that also reads what a configuration file says.
      const config = bucketConfigOf(rebuild);
      return run(rebuild.optsWithGlobals<RebuildFlags>(), config);
    });
  addBucketFlags(command);
}

async function run(
  { data, json = false, meta, purge = false }: RebuildFlags,
  config: ServerConfig | undefined,
): Promise<void> {
  try {
    // Loaded here, because most commands do not need it.
    const { rebuildBucket, rebuildIndex } = await loadServer(() => import('../../server/offline/rebuild.js'));
    if (config === undefined) {
      if (purge) throw new CairnError('invalid_argument', '--purge needs --store');
      const { blobs, bytes } = await rebuildIndex(data);
      await print(json ? `${JSON.stringify({ blobs, bytes })}\n` : `${blobs} blobs, ${formatBytes(bytes)}\n`);
    } else {
      // Other metadata would take the bucket away from the servers that have it.
      if (meta === undefined)
        throw new CairnError('invalid_argument', 'say where the metadata of the servers is: --meta');
      const rebuilt = await rebuildBucket(config, { purge });
      await print(json ? `${JSON.stringify(rebuilt)}\n` : describe(rebuilt));
    }
    process.exitCode = exitCodes.ok;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const { code, message } = error;
    process.stderr.write(json ? `${JSON.stringify({ error: { code, message } })}\n` : `cairn: ${message}\n`);
    // What was not found is a directory, not a blob.
    process.exitCode = code === 'not_found' ? exitCodes.failed : exitCodeFor(error);
  }
}

function describe({ blobs, bytes, found, foundBytes, lost, isTrusted }: RebuiltBucket): string {
  const lines = [
    `${count(blobs, 'blob', 'blobs')}, ${formatBytes(bytes)}`,
    `${found} of them, ${formatBytes(foundBytes)}, were not known to the metadata`,
  ];
  if (lost > 0) lines.push(`${count(lost, 'blob', 'blobs')} that it knew are not in the bucket any more`);
  if (!isTrusted) {
    lines.push(
      'nothing is collected until you have seen that all names are there, and said "cairn gc --trust-metadata"',
    );
  }
  return `${lines.join('\n')}\n`;
}
