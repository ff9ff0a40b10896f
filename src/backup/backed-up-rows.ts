// Selects the metadata rows that a backup contains: those of every data kind, plus the cluster's identity. Server
// state, which includes logins and tokens, is meaningless elsewhere and is skipped.

import { CairnError } from '../base/errors.js';
import { allRows } from '../meta/all-rows.js';
import { isOfAccounts, keyName } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { backupCountKey } from './backup-count.js';
import type { MetadataRow } from './metadata-pages.js';

/** The cluster's name, replication factor and backup counter. */
const clusterKeys = ['cluster/id', 'cluster/settings', backupCountKey];

export function isBackedUp(kinds: DataKinds, key: Uint8Array): boolean {
  return kinds.ofRow(key) !== undefined || clusterKeys.includes(keyName(key));
}

/** Yields the rows in key order, as of one revision. */
export async function* backedUpRows(
  kinds: DataKinds,
  kv: Pick<KvStore, 'range'>,
  revision: number,
): AsyncGenerator<MetadataRow> {
  for await (const row of allRows(kv, revision)) {
    if (!isBackedUp(kinds, row.key)) continue;
    if (row.value.length === 0 && isOfAccounts(row.key)) {
      throw new CairnError('unimplemented', 'the server has withheld its accounts, so the backup would lack them');
    }
    yield row;
  }
}
