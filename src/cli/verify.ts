// cairn verify: compares a directory with a tree, or a file with a digest, or decodes a slice.

import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { CairnError } from '../base/errors.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobOf, mayBeDigest } from './command/digest-argument.js';
import { parseRange } from './command/range-argument.js';
import { treeHelp } from './command/tree-argument.js';

interface VerifyFlags {
  readonly slice?: string;
  readonly output?: string;
}

export function addVerifyCommand(program: Command): void {
  addClientCommand(program, 'verify', {
    summary: 'compare a directory with a tree, or a file with a digest',
    details: [
      'For a directory, hashes every file and prints "DIFFERENCE path" for each entry that differs. DIFFERENCE is missing, extra, type, content, mode or time, or a pair such as "content,mode". An extra directory is one line that ends in a slash.',
      "Of the mode, only the owner's execute and write bits are compared. Times are compared if the tree records them and the content matches.",
      '"cairn changes" is faster for a checkout: it reads only the changed files, and obeys .cairnignore.',
    ],
    examples: [
      'cairn verify site ./site',
      'cairn verify hello.txt ea8f163d',
      'cairn verify range.slice ea8f163d --slice 1:3',
    ],
  })
    .argument('<tree|file>', `${treeHelp}; or a local file, or - for standard input`)
    .argument('<directory|digest>', 'directory to compare with the tree, or expected digest of the file')
    .option('--slice <start:length>', 'the file is a "cairn slice" of this range: verify it and output its bytes')
    .option('-o, --output <file>', 'with --slice, write to this file instead of standard output')
    .action(withContext(verify));
}

async function verify(context: CommandContext, what: string, against: string, flags: VerifyFlags): Promise<void> {
  const range = flags.slice === undefined ? undefined : parseRange(flags.slice);
  if (flags.output !== undefined && range === undefined) {
    throw new CairnError('invalid_argument', '-o requires --slice');
  }
  if (range === undefined && (!mayBeDigest(against) || (await isDirectory(against)))) {
    const { verifyDirectory } = await import('./checkout/verify-directory.js');
    await verifyDirectory(context, what, against);
    return;
  }
  const { openSlice, verifyFile } = await import('./files/verify-file.js');
  const { spoolStdin } = await import('./files/stdin-file.js');
  const hash = await blobOf(context, against);
  const input = what === '-' ? await spoolStdin(context.signal) : undefined;
  try {
    const file = { name: what, path: input?.path ?? what };
    if (range === undefined) await verifyFile(context, file, hash);
    else await openSlice(context, file, hash, range, flags.output);
  } finally {
    await input?.remove();
  }
}

async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() === true;
}
