// Entry point of the `cairn` command.

import { CommanderError } from 'commander';
import { runToEnd } from './command/run-to-end.js';
import { createProgram } from './program.js';
import { exitCodes } from './terminal/exit-codes.js';

/** Runs one command line. Resolves only if the command has not exited the process itself. */
export async function main(argv: readonly string[]): Promise<void> {
  try {
    const program = await createProgram(argv[0]);
    // `file rm a --version 1` must not look as if it had succeeded.
    if (!argv.includes('--') && argv.some((word, i) => word === '--version' && /^\d+$/.test(argv[i + 1] ?? ''))) {
      program.error(
        'error: --version takes no number; read a version of a file with --file-version, or of a tree with NAME@VERSION, and delete old versions with prune',
      );
    }
    await program.parseAsync([...argv], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    process.exitCode = error.exitCode === 0 ? exitCodes.ok : exitCodes.usage;
  }
}

// A failed write to standard error (a full disk, for example) must not abort the command.
process.stderr.on('error', () => {});
await runToEnd(() => main(process.argv.slice(2)));
