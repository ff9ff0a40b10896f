// cairn slice: writes a range of a blob with its Merkle proof. `cairn verify --slice` decodes it.

import type { Command } from 'commander';
import { resolveRange } from '../base/range.js';
import { sliceBytes } from '../lib/blake3/slice/slice-walk.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobOf, digestHelp } from './command/digest-argument.js';
import { parseRange, rangeHelp } from './command/range-argument.js';
import { writePieces } from './files/write-pieces.js';

interface SliceFlags {
  readonly range?: string;
  readonly output?: string;
}

export function addSliceCommand(program: Command): void {
  addClientCommand(program, 'slice', {
    summary: 'download a byte range together with its proof',
    details: [
      'A recipient that knows the digest can verify and extract the range offline with "cairn verify --slice".',
    ],
    examples: ['cairn slice ea8f163d --range 1:3 -o range.slice'],
  })
    .argument('<digest>', digestHelp)
    .option('--range <start:length>', rangeHelp)
    .option('-o, --output <file>', 'write to this file instead of standard output')
    .action(withContext(slice));
}

async function slice(context: CommandContext, text: string, flags: SliceFlags): Promise<void> {
  const { client, signal } = context;
  const wanted = parseRange(flags.range ?? '0');
  const digest = await client.digestOf(await blobOf(context, text), { signal });
  const range = resolveRange(digest.size, wanted.start, wanted.length);
  await writePieces(context, {
    path: flags.output,
    label: 'slice',
    bytes: sliceBytes(digest.size, range),
    pieces: client.slice(digest, { ...wanted, signal }),
  });
}
