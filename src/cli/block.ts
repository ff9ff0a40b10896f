// cairn block: reads and writes numbered files, which are versioned arrays of blocks.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { callLimits } from '../base/limits/call.js';
import type { BlockClient, BlockVersion } from '../client/services/block-client.js';
import { parseBytes } from '../server/config/parse-settings.js';
import { addClientCommand, type CommandContext } from './command/command-context.js';
import { addCommand } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { withService } from './command/with-service.js';
import { openInput } from './files/open-input.js';
import { writePieces } from './files/write-pieces.js';
import { parseCount } from './terminal/format.js';

interface ReadFlags {
  readonly first?: string;
  readonly last?: string;
  readonly fileVersion?: string;
  readonly output?: string;
}

interface WriteFlags {
  readonly at?: string;
  readonly size: string;
}

const inoHelp = 'file number of your choice, from 1 to 2^64 - 1';

const withBlocks = withService(({ client }) => client.blocks());

export function addBlockCommand(program: Command): void {
  const block = addCommand(program, 'block', {
    summary: 'store and read numbered files: versioned arrays of blocks',
    details: ['A numbered file is identified by a number. Every write creates a version.'],
    examples: ['cairn block write 7 disk.img', 'cairn block read 7 -o disk.img'],
  });
  addClientCommand(block, 'write', {
    summary: 'append blocks, or write one block at an index',
    details: ['Prints the index of each block written.'],
    examples: ['cairn block write 7 disk.img --size 64KiB', 'cairn block write 7 block.bin --at 3'],
  })
    .argument('<ino>', inoHelp)
    .argument('[file]', 'input file (default: standard input)')
    .option('--at <number>', 'write the whole input as the block at this index, counted from 0')
    .option('--size <bytes>', 'split the input into blocks of this size, such as 64KiB', '1MiB')
    .action(
      withBlocks((blocks, context, ino: string, path: string | undefined, flags: WriteFlags) =>
        write(blocks, context, parseIno(ino), path, flags),
      ),
    );
  addClientCommand(block, 'read', {
    summary: 'read a range of blocks, concatenated',
    details: ['Holes produce no output.'],
    examples: ['cairn block read 7 --first 2 --last 5 -o range.bin'],
  })
    .argument('<ino>', inoHelp)
    .option('--first <number>', 'index of the first block to read')
    .option('--last <number>', 'index of the last block to read')
    .option('--file-version <number>', 'read this version (default: latest)')
    .option('-o, --output <file>', 'write to this file instead of standard output')
    .action(
      withBlocks((blocks, context, ino: string, flags: ReadFlags) => read(blocks, context, parseIno(ino), flags)),
    );
  addClientCommand(block, 'ls', {
    summary: 'list the numbered files',
    details: ['Prints "ino<tab>version<tab>time<tab>blocks<tab>bytes" for the latest version of each file.'],
    examples: ['cairn block ls'],
  }).action(withBlocks(list));
  addClientCommand(block, 'rm', {
    summary: 'delete a numbered file with all its versions',
    examples: ['cairn block rm 7'],
  })
    .argument('<ino>', inoHelp)
    .action(withBlocks((blocks, { signal }, ino: string) => blocks.remove(parseIno(ino), { signal })));
  addClientCommand(block, 'versions', {
    summary: 'list the versions of a numbered file',
    details: ['Prints "version<tab>time<tab>blocks<tab>bytes" for each version, newest first.'],
    examples: ['cairn block versions 7'],
  })
    .argument('<ino>', inoHelp)
    .action(withBlocks((blocks, context, ino: string) => show(context, blocks.versions(parseIno(ino), context))));
  addKeepOptions(
    addClientCommand(block, 'prune', {
      summary: 'delete old versions of a numbered file',
      details: [pruneHelp],
      examples: ['cairn block prune 7 --keep-last 10'],
    }),
  )
    .argument('<ino>', inoHelp)
    .action(
      withBlocks((blocks, context, ino: string, flags: KeepFlags) => {
        const { signal } = context;
        return show(context, blocks.prune(parseIno(ino), keepRuleOf(flags), { dryRun: flags.dryRun, signal }));
      }),
    );
}

async function write(
  blocks: BlockClient,
  { signal, output, json }: CommandContext,
  ino: bigint,
  path: string | undefined,
  { at, size: sizeText }: WriteFlags,
): Promise<void> {
  const size = at === undefined ? parseBytes(sizeText) : callLimits.numberedBlockBytesMax;
  if (size < 1 || size > callLimits.numberedBlockBytesMax) {
    throw new CairnError(
      'invalid_argument',
      `the block size must be between 1 and ${callLimits.numberedBlockBytesMax} bytes`,
    );
  }
  const cut = inBlocks(await openInput(path), size);
  let written: number[];
  if (at === undefined) written = await blocks.append(ino, cut, { signal });
  else {
    const first = await cut.next();
    if (!first.done && !(await cut.next()).done) {
      throw new CairnError('invalid_argument', `the input exceeds the maximum block size of ${size} bytes`);
    }
    const bytes = first.done ? new Uint8Array(0) : first.value;
    written = [await blocks.write(ino, bytes, { index: parseCount(at, '--at'), signal })];
  }
  for (const index of written) {
    output.line(json ? JSON.stringify({ index }) : `${index}`);
    await output.ready();
  }
}

async function read(
  blocks: BlockClient,
  context: CommandContext,
  ino: bigint,
  { first, last, fileVersion, output }: ReadFlags,
): Promise<void> {
  const numberOf = (text: string | undefined, what: string) =>
    text === undefined ? undefined : parseCount(text, what);
  const wanted = blocks.read(ino, {
    first: numberOf(first, '--first'),
    last: numberOf(last, '--last'),
    version: numberOf(fileVersion, '--file-version'),
    signal: context.signal,
  });
  async function* pieces() {
    for await (const { bytes } of wanted) if (bytes.length > 0) yield bytes;
  }
  await writePieces(context, { path: output, label: 'read', pieces: pieces() });
}

/** Splits the input into blocks of `size` bytes; the last may be shorter. */
async function* inBlocks(input: AsyncIterable<Buffer>, size: number): AsyncGenerator<Uint8Array> {
  let block = Buffer.allocUnsafe(size);
  let filled = 0;
  for await (const piece of input) {
    for (let at = 0; at < piece.length;) {
      const copied = piece.copy(block, filled, at);
      at += copied;
      filled += copied;
      if (filled < size) continue;
      yield block;
      // The previous buffer may still be in flight.
      block = Buffer.allocUnsafe(size);
      filled = 0;
    }
  }
  if (filled > 0) yield block.subarray(0, filled);
}

async function show({ output, json }: CommandContext, versions: AsyncIterable<BlockVersion>): Promise<void> {
  for await (const { storedAt, ...version } of versions) {
    const time = formatTime(storedAt);
    if (json) output.line(JSON.stringify({ ...version, storedAt: time }));
    else output.row({ VERSION: version.version, TIME: time, BLOCKS: version.end, BYTES: version.bytes });
    await output.ready();
  }
}

async function list(blocks: BlockClient, { output, json, signal }: CommandContext): Promise<void> {
  for await (const { ino, storedAt, ...version } of blocks.list({ signal })) {
    const time = formatTime(storedAt);
    // A JSON number cannot hold every ino.
    if (json) output.line(JSON.stringify({ ino: `${ino}`, ...version, storedAt: time }));
    else output.row({ INO: ino, VERSION: version.version, TIME: time, BLOCKS: version.end, BYTES: version.bytes });
    await output.ready();
  }
}

function parseIno(text: string): bigint {
  const ino = /^\d{1,20}$/.test(text) ? BigInt(text) : 0n;
  if (ino > 0n && ino < 2n ** 64n) return ino;
  throw new CairnError(
    'invalid_argument',
    `${JSON.stringify(text)} is not a valid file number: expected 1 to 2^64 - 1`,
  );
}
