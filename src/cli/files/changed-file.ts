// Handles files that are modified while they are read. As with tar, the bytes that were read are stored, and the exit
// code signals that they may be inconsistent.

import type { CommandContext } from '../command/command-context.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { formatPath } from '../terminal/format.js';

export function warnChanged({ log, endWith }: Pick<CommandContext, 'log' | 'endWith'>, name: string): void {
  log(`warning: ${formatPath(name)} changed while it was read; what was read is stored`, { name });
  endWith(exitCodes.failed);
}
