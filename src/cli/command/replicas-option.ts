// The --min-replicas option of commands that write: how many replicas must be durable before the command succeeds.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import { parseCount } from '../terminal/format.js';

export interface ReplicasFlags {
  readonly minReplicas?: string;
}

export function addReplicasOption(command: Command): Command {
  const help = 'wait until the data is durable on this many replicas (default: a majority)';
  return command.option('--min-replicas <count>', help);
}

/** Undefined if the option is not given. Throws `invalid_argument` above the maximum replication factor. */
export function minReplicasOf({ minReplicas }: ReplicasFlags): number | undefined {
  const wanted = minReplicas === undefined ? undefined : parseCount(minReplicas, '--min-replicas');
  if (wanted === undefined || wanted <= clusterLimits.replicasCountMax) return wanted;
  throw new CairnError(
    'invalid_argument',
    `a blob has at most ${clusterLimits.replicasCountMax} replicas, not ${minReplicas}`,
  );
}
