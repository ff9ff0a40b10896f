// cairn fsck: verifies a stopped store or a bucket offline.

import type { Command } from 'commander';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { ServerConfig } from '../../server/config/config.js';
import type { Finding } from '../../server/offline/fsck/finding.js';
import { addCommand } from '../command/help.js';
import { loadServer } from '../command/load-server.js';
import { addBucketFlags, bucketConfigOf, offlineDataHelp } from '../serve/bucket-flags.js';
import { exitCodeFor, exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes } from '../terminal/format.js';
import { standardOutput } from '../terminal/open-output.js';
import { Output } from '../terminal/output.js';
import { startProgress } from '../terminal/progress.js';

interface FsckFlags {
  readonly data: string;
  readonly repair?: boolean;
  readonly cutMetadata?: boolean;
  readonly json?: boolean;
}

export function addFsckCommand(program: Command): void {
  const command = addCommand(program, 'fsck', {
    summary: 'check a stopped store, or a bucket, for damage',
    details: ['Reads and verifies all data. Changes nothing unless --repair or --cut-metadata is given.'],
    examples: ['cairn fsck --data /var/lib/cairn', 'cairn fsck --data /var/lib/cairn --repair'],
  })
    .requiredOption('--data <directory>', offlineDataHelp)
    .option('--repair', 'rebuild a damaged index or saved blob table, and quarantine damaged blobs')
    .option(
      '--cut-metadata',
      'truncate the metadata at its first damaged change, dropping all later changes of names and accounts, and accept a damaged table',
    )
    .option('--json', 'print JSON lines instead of text')
    .action((_flags: object, fsck: Command) => runFsck(fsck.optsWithGlobals<FsckFlags>(), bucketConfigOf(fsck)));
  addBucketFlags(command);
}

async function runFsck(flags: FsckFlags, config: ServerConfig | undefined): Promise<void> {
  const { data, repair = false, cutMetadata = false, json = false } = flags;
  const output = new Output(standardOutput(), () => process.exit(exitCodes.outputClosed));
  const progress = startProgress('checking', { clock: systemClock, output, stream: process.stderr });
  let [wrong, repaired] = [0, 0];
  const onFinding = ({ isDerived, ...finding }: Finding) => {
    const isRepaired = repair && isDerived === true;
    wrong++;
    if (isRepaired) repaired++;
    const { where, what, advice } = finding;
    output.line(json ? JSON.stringify(finding) : `${where}: ${what}; ${isRepaired ? 'rebuilt' : advice}`);
  };
  try {
    const { fsck } = await loadServer(() => import('../../server/offline/fsck/fsck.js'));
    const { fsckBucket } = await import('../../server/offline/fsck/fsck-bucket.js');
    const options = { data, repair, cutMetadata, onFinding, progress };
    const { blobs, bytes } = await (config === undefined ? fsck(options) : fsckBucket(config, options));
    progress.stop();
    const found = wrong === 0 ? 'all is well' : `${count(wrong, 'problem', 'problems')} found`;
    const left = repaired === 0 ? '' : `, of which ${repaired} ${repaired === 1 ? 'was' : 'were'} repaired`;
    output.line(
      json
        ? JSON.stringify({ blobs, bytes, wrong, mended: repaired })
        : `${count(blobs, 'blob', 'blobs')}, ${formatBytes(bytes)}: ${found}${left}`,
    );
    await output.flush();
    process.exitCode = wrong > repaired ? exitCodes.unwell : exitCodes.ok;
  } catch (error) {
    progress.stop();
    if (!(error instanceof CairnError)) throw error;
    const { code, message } = error;
    process.stderr.write(json ? `${JSON.stringify({ error: { code, message } })}\n` : `cairn: ${message}\n`);
    // Here `not_found` means a missing data directory, which is an ordinary failure.
    process.exitCode = code === 'not_found' ? exitCodes.failed : exitCodeFor(error);
  }
}
