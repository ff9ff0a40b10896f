// Which rows of the metadata are backed up: those of every kind of data, and the identity of the cluster. The state of servers means
// nothing elsewhere; logins and tokens are part of it.

import { CairnError } from '../base/errors.js';
import { allRows } from '../meta/all-rows.js';
import { isOfAccounts, keyName } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { backupCountKey } from './backup-count.js';
import type { MetadataRow } from './metadata-pages.js';

/** The cluster's name, how many replicas it keeps, and how often it was backed up. */
const ofCluster = ['cluster/id', 'cluster/settings', backupCountKey];

/** In order, as they were at one revision. */
export async function* backedUpRows(
  kinds: DataKinds,
  kv: Pick<KvStore, 'range'>,
  revision: number,
): AsyncGenerator<MetadataRow> {
  for await (const row of allRows(kv, revision)) {
    if (kinds.ofRow(row.key) === undefined && !ofCluster.includes(keyName(row.key))) continue;
    if (row.value.length === 0 && isOfAccounts(row.key)) {
      throw new CairnError('unimplemented', 'the server runs a release that gives away no accounts: upgrade it first');
    }
    yield row;
  }
}
