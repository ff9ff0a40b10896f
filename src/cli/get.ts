// cairn get: writes a blob or a range to standard output or a file. A regular file is renamed into place only when it
// is complete.

import type { Command } from 'commander';
import type { BlobHash, Digest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { resolveRange } from '../base/range.js';
import { freedAfterUse } from '../client/local/freed-after-use.js';
import { canBeBase, rememberBase } from '../client/local/remembered-bases.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobOf, digestHelp } from './command/digest-argument.js';
import { parseRange, rangeHelp } from './command/range-argument.js';
import { addDeltaOption } from './delta/delta-options.js';
import { TransferMeter } from './delta/transfer-meter.js';
import { downloadToFile } from './files/download-file.js';
import { writePieces } from './files/write-pieces.js';
import { digestJson, formatPath, parseCount } from './terminal/format.js';

/** Ranges of one download fetched concurrently. */
const downloadJobsCountMax = 32;

interface GetFlags {
  readonly range?: string;
  readonly verify?: boolean;
  readonly file?: boolean;
  readonly jobs?: string;
  readonly output?: string;
}

export function addGetCommand(program: Command): void {
  const command = addClientCommand(program, 'get', {
    summary: 'download a blob',
    details: [
      'Resumes after a broken connection. If -o replaces a similar file, fetches only the chunks that it lacks.',
    ],
    examples: ['cairn get ea8f163d -o hello.txt', 'cairn get ea8f163d --range 1:3 --verify'],
  })
    .argument('<digest>', digestHelp)
    .option('--range <start:length>', rangeHelp)
    .option('--verify', 'verify each piece against the digest before writing it; also works for ranges')
    .option('--file', 'treat the digest as a file manifest (see "cairn file info") and download that file, verified')
    .option('--jobs <count>', 'number of concurrent range requests; requires -o (default: 1)')
    .option('-o, --output <file>', 'write to this file instead of standard output');
  addDeltaOption(command).action(withContext(get));
}

async function get(context: CommandContext, text: string, flags: GetFlags): Promise<void> {
  const { client, signal, output, json } = context;
  const { verify } = flags;
  const wanted = parseRange(flags.range ?? '0');
  const jobs = flags.jobs === undefined ? 1 : parseCount(flags.jobs, 'the number of jobs');
  if (jobs < 1 || jobs > downloadJobsCountMax) {
    throw new CairnError('invalid_argument', `--jobs must be between 1 and ${downloadJobsCountMax}`);
  }
  if (jobs > 1 && flags.output === undefined) {
    throw new CairnError('invalid_argument', '--jobs above 1 requires -o FILE');
  }
  if (flags.file) {
    if (jobs > 1) throw new CairnError('invalid_argument', '--file cannot be combined with --jobs above 1');
    return getFile(context, await blobOf(context, text), flags);
  }
  const digest: Digest = await client.digestOf(await blobOf(context, text), { signal });
  const range = resolveRange(digest.size, wanted.start, wanted.length);
  const into = await context.outputTo(flags.output);
  const progress = context.startProgress('get', into);
  const length = range.end - range.start;
  progress.expect(length);
  const meter = new TransferMeter(client, 'received');
  const { onReused } = meter;
  try {
    if (into === undefined) {
      const path = flags.output!;
      await downloadToFile({ client, digest, range, jobs, path, verify, signal, onBytes: progress.advance, onReused });
      if (length === digest.size && canBeBase(length)) rememberBase(path, { kind: 'blob', hash: digest.hash });
    } else {
      for await (const piece of freedAfterUse(client.get(digest, { ...wanted, verify, signal }))) {
        await into.bytes(piece);
        progress.advance(piece.length);
      }
    }
    if (json && into !== output) {
      output.line(JSON.stringify({ ...digestJson(digest), start: range.start, length, transfer: meter.counts() }));
    } else if (into === undefined && meter.hasSaved(length)) {
      progress.stop();
      context.log(`wrote ${formatPath(flags.output!)} (${meter.describe(length)})`);
    }
  } finally {
    progress.stop();
  }
}

async function getFile(context: CommandContext, manifest: BlobHash, { range, output: path }: GetFlags): Promise<void> {
  if (range === undefined && path !== undefined) {
    return (await import('./files/download-manifest.js')).downloadManifest(context, manifest, path);
  }
  const pieces = context.client.getFile(manifest, { signal: context.signal, ...parseRange(range ?? '0') });
  await writePieces(context, { path, label: 'get', pieces });
}
