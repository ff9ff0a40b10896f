// Prints the output of commands that need no client, such as help.

import { unwritable } from '../../client/local/unwritable.js';
import { exitCodes } from './exit-codes.js';
import { standardOutput } from './open-output.js';
import { isBrokenPipe, Output } from './output.js';

/** Writes text to standard output. Ends the process if that fails. */
export async function print(text: string): Promise<void> {
  const output = new Output(standardOutput(), (error) => {
    if (isBrokenPipe(error)) process.exit(exitCodes.outputClosed);
    process.stderr.write(`cairn: ${unwritable('standard output', error).message}\n`);
    process.exit(exitCodes.failed);
  });
  await output.bytes(Buffer.from(text));
}
