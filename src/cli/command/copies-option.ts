// The option of commands that store something: on how many nodes of a cluster it is to be.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { parseCount } from '../terminal/format.js';

export interface CopiesFlags {
  readonly copies?: string;
}

export function addCopiesOption(command: Command): Command {
  return command.option('--copies <count>', 'go on only when all of it is durable on so many nodes of a cluster');
}

/** Undefined where the user leaves it to the cluster. Throws `invalid_argument` for more copies than there can be. */
export function copiesOf({ copies }: CopiesFlags): number | undefined {
  const wanted = copies === undefined ? undefined : parseCount(copies, '--copies');
  if (wanted === undefined || wanted <= limits.replicasCountMax) return wanted;
  throw new CairnError('invalid_argument', `a blob has at most ${limits.replicasCountMax} copies, not ${copies}`);
}
