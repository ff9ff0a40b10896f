// cairn rebuild: rebuilds the blob index, from the log of a stopped store or from the objects in a bucket.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import type { ServerConfig } from '../../server/config/config.js';
import type { RebuiltBucket } from '../../server/offline/rebuild.js';
import { addCommand } from '../command/help.js';
import { loadServer } from '../command/load-server.js';
import { addBucketFlags, bucketConfigOf, offlineDataHelp } from '../serve/bucket-flags.js';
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
  const command = addCommand(program, 'rebuild', {
    summary: 'rebuild the blob index from the log or from a bucket',
    details: [
      'Without --store, rebuilds the index of a stopped store from its log.',
      "With --store, rebuilds the blob index from the bucket's contents; its servers may keep running. Blobs whose objects are gone are removed, and any other metadata store loses its claim to the bucket.",
    ],
    examples: [
      'cairn rebuild --data /var/lib/cairn',
      'cairn rebuild --data /tmp/rebuild --store s3://blobs/cairn --meta etcd',
    ],
  })
    .requiredOption('--data <directory>', offlineDataHelp)
    .option('--purge', 'with --store, also rewrite the objects that still contain bytes of deleted blobs')
    .option('--json', 'print JSON instead of text')
    .action((_flags: object, rebuild: Command) => {
      // Must come first: it applies the configuration file to the options.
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
    const { rebuildBucket, rebuildIndex } = await loadServer(() => import('../../server/offline/rebuild.js'));
    if (config === undefined) {
      if (purge) throw new CairnError('invalid_argument', '--purge needs --store');
      const { blobs, bytes } = await rebuildIndex(data);
      await print(json ? `${JSON.stringify({ blobs, bytes })}\n` : `${blobs} blobs, ${formatBytes(bytes)}\n`);
    } else {
      // With the default metadata store, the rebuild would take the bucket away from its servers.
      if (meta === undefined)
        throw new CairnError('invalid_argument', '--store requires --meta, set as on the servers of the bucket');
      const rebuilt = await rebuildBucket(config, { purge });
      await print(json ? `${JSON.stringify(rebuilt)}\n` : describe(rebuilt));
    }
    process.exitCode = exitCodes.ok;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const { code, message } = error;
    process.stderr.write(json ? `${JSON.stringify({ error: { code, message } })}\n` : `cairn: ${message}\n`);
    // Here `not_found` means a missing data directory, which is an ordinary failure.
    process.exitCode = code === 'not_found' ? exitCodes.failed : exitCodeFor(error);
  }
}

function describe({ blobs, bytes, found, foundBytes, lost, broken, isTrusted }: RebuiltBucket): string {
  const lines = [
    `${count(blobs, 'blob', 'blobs')}, ${formatBytes(bytes)}`,
    `${found} of them, ${formatBytes(foundBytes)}, were not known to the metadata`,
  ];
  if (lost > 0) lines.push(`${count(lost, 'blob', 'blobs')} listed in the metadata no longer in the bucket`);
  if (broken.length > 0)
    lines.push('these names have lost data; restore them from a backup, store them again, or delete them:');
  for (const name of broken) lines.push(`  ${escapeControls(name)}`);
  if (!isTrusted) {
    lines.push('garbage collection is paused: check that no names are missing, then run "cairn gc --trust-metadata"');
  }
  return `${lines.join('\n')}\n`;
}
