// Cluster-wide settings. A cluster that was created before replication existed has no settings row, and replicates
// nothing until an operator sets a replication factor.

import { CairnError } from '../base/errors.js';
import { clusterLimits } from '../base/limits/cluster.js';
import type { FollowedRows } from '../meta/followed-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';

export interface ClusterSettings {
  /** The replication factor. A cluster with fewer nodes stores a replica on each. */
  readonly replicas: number;
}

export const settingsKey = 'cluster/settings';

export const newClusterSettings: ClusterSettings = { replicas: 3 };

/** Throws `invalid_argument` for invalid settings. */
export function encodeSettings({ replicas }: ClusterSettings): Uint8Array {
  if (!Number.isInteger(replicas) || replicas < 1 || replicas > clusterLimits.replicasCountMax) {
    throw new CairnError(
      'invalid_argument',
      `the number of replicas must be between 1 and ${clusterLimits.replicasCountMax}, not ${replicas}`,
    );
  }
  return encodeJsonRow({ version: 1, replicas });
}

/** Undefined if replication is not enabled. */
export function settingsIn(rows: Pick<FollowedRows, 'get'>): ClusterSettings | undefined {
  const row = rows.get(settingsKey);
  if (row === undefined) return undefined;
  const { replicas } = decodeJsonRow(row.value) as ClusterSettings;
  return { replicas };
}
