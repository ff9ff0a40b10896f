// What a database has lost under a running server, as in a failover to a standby that lagged behind.

import { coordinatorKey } from '../../cluster/coordinator-election.js';
import { nodesPrefix } from '../../cluster/node-rows.js';
import { keyName } from '../../meta/keys.js';
import { beatPrefix } from '../../store/bucket/format/commit-log-rows.js';

/**
 * - `liveness`: heartbeats and the like, which the servers write again.
 * - `index`: a bucket's commit log, which a server can restore from the bucket.
 * - `data`: names, accounts and all else, which only an operator can restore or give up.
 */
type RowKind = 'liveness' | 'index' | 'data';

export interface Rollback {
  readonly error: Error;
  /** The most valuable kind of row that may be lost. */
  readonly lost: RowKind;
}

const livenessPrefixes = [
  beatPrefix,
  coordinatorKey,
  nodesPrefix,
  'cluster/tasks/',
  'retain/entries/',
  'retain/epoch',
  'retain/key-migration',
  'retain/marks/',
  'retain/seen',
  'retain/sketch/',
];

export function rowKindOf(key: Uint8Array): RowKind {
  const name = keyName(key);
  if (livenessPrefixes.some((prefix) => name.startsWith(prefix))) return 'liveness';
  return name.startsWith('bucket/') ? 'index' : 'data';
}

export async function rollbackOf(
  error: Error,
  database: { mayHaveLost(kind: RowKind): Promise<boolean> },
): Promise<Rollback> {
  const [data, index] = await Promise.all([database.mayHaveLost('data'), database.mayHaveLost('index')]);
  if (data) return { error, lost: 'data' };
  return { error, lost: index ? 'index' : 'liveness' };
}
