// The counters of deleted tree names, so that a name that is used again continues its version numbers. The rows are in
// shards by the hash of the name, and a full shard forgets its oldest row. That bounds them without a background task.

import { hash } from 'node:crypto';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { compareKeys, prefixRange, textKey, unchanged } from '../../meta/keys.js';
import type { Compare, KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';

export const deletedNamesPrefix = 'tree/deleted/';

/** There are 4,096 shards. The first one fills up at about 150,000 names. */
export const deletedNamesPerShardCountMax = 64;
const shardDigits = 3;
const hashDigits = 32;

export interface DeletedName {
  /** The highest version number that the name had when it was last deleted. 0 if there is no counter. */
  readonly last: number;
  /** For the transaction that creates the name again. */
  readonly compare: Compare;
}

export async function readDeletedName(kv: Pick<KvStore, 'get'>, name: string): Promise<DeletedName> {
  const key = textKey(keyOf(name));
  const item = await kv.get(key);
  return { last: lastIn(item), compare: unchanged(key, item) };
}

/** For the transaction that deletes the name's row. */
export async function recordDeletedName(kv: Pick<KvStore, 'range'>, name: string, last: number): Promise<Operation[]> {
  const key = textKey(keyOf(name));
  const shard = await readRows(kv, prefixRange(key.subarray(0, deletedNamesPrefix.length + shardDigits)));
  // After a restore, the counter may exceed `last`.
  const own = shard.find((item) => compareKeys(item.key, key) === 0);
  const others = shard.filter((item) => item !== own).sort((a, b) => b.revision - a.revision);
  // Concurrent deletes and restores can overfill a shard.
  const surplus = others.slice(deletedNamesPerShardCountMax - 1).slice(-deletedNamesPerShardCountMax);
  return [
    { kind: 'put', key, value: encodeJsonRow({ last: Math.max(last, lastIn(own)) }) },
    ...surplus.map(deletionOf),
  ];
}

function keyOf(name: string): string {
  return deletedNamesPrefix + hash('sha256', name).slice(0, hashDigits);
}

function lastIn(item: KeyValue | undefined): number {
  return item === undefined ? 0 : (decodeJsonRow(item.value) as { readonly last: number }).last;
}

function deletionOf({ key }: KeyValue): Operation {
  return { kind: 'delete', range: { start: key } };
}
