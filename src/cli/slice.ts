// cairn slice: writes a range of a blob with the proof that its bytes are the blob's. `cairn verify --slice` opens it.

import type { Command } from 'commander';
import { resolveRange } from '../base/range.js';
import { sliceBytes } from '../lib/blake3/slice/slice-walk.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { blobOf, digestHelp } from './command/digest-argument.js';
import { parseRange } from './command/range-argument.js';
import { writePieces } from './files/write-pieces.js';

interface SliceFlags {
  readonly range?: string;
  readonly output?: string;
}

export function addSliceCommand(program: Command): void {
  addSharedOptions(program.command('slice'))
    .description(
      'write a range of a blob with its proof, for others who know the digest; cairn verify --slice opens it',
    )
    .argument('<digest>', digestHelp)
    .option('--range <start:length>', 'only these bytes; without a length to the end')
    .option('-o, --output <file>', 'write to this file instead of standard output')
    .action((text: string, flags: SliceFlags, command: Command) =>
      runCommand(command, (context) => slice(context, text, flags)),
    );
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
