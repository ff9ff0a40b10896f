// cairn meta export and import: all keys and values, a JSON line each, between a line that says what the file
// is and one that shows that it is whole. Revisions are not exported: the store that imports gives its own.
// Nor are accounts: no server shows their secrets, and those of the store that imports stay as they are. So does what
// belongs to its bucket.

import { CairnError } from '../../base/errors.js';
import { refuseInnerCluster } from '../../cluster/nested-clusters.js';
import { allRows } from '../../meta/all-rows.js';
import { compareKeys, everyKey, isOfAccounts, isOfBucket } from '../../meta/keys.js';
import type { KvStore, Operation } from '../../meta/kv.js';
import { TxnWriter } from '../../meta/txn-writer.js';
import { openText, readLines, wrongLine } from '../terminal/read-lines.js';
import { bytesOf, fieldsOf, parseJson, showBytes } from './meta-text.js';

const format = 'cairn metadata 1';

/** What belongs to one server, or to its blobs, and means nothing elsewhere. */
const stays = (key: Uint8Array) => isOfAccounts(key) || isOfBucket(key);

interface Pair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The lines of an export, all of the same revision. */
export async function* exportLines(kv: KvStore): AsyncGenerator<string> {
  let count = 0;
  let revision: number | undefined;
  let after: Uint8Array | undefined;
  for (let more = true; more; ) {
    const page = await kv.range(everyKey, { after, revision });
    if (revision === undefined) yield JSON.stringify({ format, revision: page.revision });
    for (const { key, value } of page.items) {
      if (stays(key)) continue;
      yield JSON.stringify({ key: showBytes(key), value: showBytes(value) });
      count += 1;
    }
    ({ more, revision } = page);
    after = page.items.at(-1)?.key ?? after;
  }
  yield JSON.stringify({ end: count });
}

export interface ImportSummary {
  put: number;
  deleted: number;
}

/**
 * Makes the store hold what the file says, and nothing else: keys of the file are put, others deleted, in order, in as few
 * transactions as possible. The file is read twice; nothing is written before all of it has been checked (`invalid_argument`).
 */
export async function importFile(kv: KvStore, path: string, signal: AbortSignal): Promise<ImportSummary> {
  if (path === '-') throw new CairnError('invalid_argument', 'an export is read twice: give the name of its file');
  for await (const _pair of readPairs(path)) refuseWhenAborted(signal);
  await refuseInnerCluster(kv);
  const summary: ImportSummary = { put: 0, deleted: 0 };
  const writer = new TxnWriter(kv);
  const present = keysOf(kv);
  let old = await present.next();
  const deleteOld = async (key: Uint8Array) => {
    await writer.add({ kind: 'delete', range: { start: key } });
    summary.deleted += 1;
    old = await present.next();
  };
  for await (const { key, value } of readPairs(path)) {
    refuseWhenAborted(signal);
    while (!old.done && compareKeys(old.value, key) < 0) await deleteOld(old.value);
    if (!old.done && compareKeys(old.value, key) === 0) old = await present.next();
    await writer.add({ kind: 'put', key, value });
    summary.put += 1;
  }
  while (!old.done) await deleteOld(old.value);
  await writer.end();
  return summary;
}

/** Gives one store the names that another has, and no others. Returns how many keys were different. */
export async function copyNames(from: KvStore, to: KvStore, signal: AbortSignal): Promise<number> {
  await refuseInnerCluster(to);
  const writer = new TxnWriter(to);
  let changed = 0;
  for await (const operation of differencesOf(from, to)) {
    refuseWhenAborted(signal);
    await writer.add(operation);
    changed += 1;
  }
  await writer.end();
  return changed;
}

/** Whether the first store has names that the other does not have, or that mean something else there. */
export async function hasOwnNames(kv: KvStore, other: KvStore): Promise<boolean> {
  for await (const { kind } of differencesOf(kv, other)) if (kind === 'put') return true;
  return false;
}

/** What has to be done for the second store to have the names of the first, in order of keys. */
async function* differencesOf(from: KvStore, to: KvStore): AsyncGenerator<Operation> {
  const present = namesIn(to);
  let old = await present.next();
  for await (const { key, value } of namesIn(from)) {
    while (!old.done && compareKeys(old.value.key, key) < 0) {
      yield { kind: 'delete', range: { start: old.value.key } };
      old = await present.next();
    }
    let isSame = false;
    if (!old.done && compareKeys(old.value.key, key) === 0) {
      isSame = compareKeys(old.value.value, value) === 0;
      old = await present.next();
    }
    if (!isSame) yield { kind: 'put', key, value };
  }
  for (; !old.done; old = await present.next()) yield { kind: 'delete', range: { start: old.value.key } };
}

/** All that names need, and nothing about the machines. In order, and all of one revision. */
async function* namesIn(kv: KvStore): AsyncGenerator<Pair, undefined> {
  const { dataKinds } = await import('../../server/data-kinds.js');
  for await (const row of allRows(kv)) if (dataKinds.isPortable(row.key)) yield row;
  return undefined;
}

/** The pairs in order. Throws `invalid_argument` if a key is repeated or out of order, or if the file is not whole. */
async function* readPairs(path: string): AsyncGenerator<Pair> {
  const input = openText(path);
  let count = -1;
  let last: Uint8Array | undefined;
  let isWhole = false;
  for await (const { text, number } of readLines(input)) {
    if (text.trim() === '') continue;
    const wrong = (words: string) => wrongLine(input.name, number, words);
    const fields = fieldsOf(parseJson(text, `line ${number} of ${input.name}`), `line ${number}`);
    if (count === -1) {
      if (fields.format !== format) throw wrong('does not begin an export of metadata');
    } else if (isWhole) {
      throw wrong('stands behind the end');
    } else if ('end' in fields) {
      if (fields.end !== count) throw wrong('tells another number of keys');
      isWhole = true;
    } else {
      const key = bytesOf(fields, 'key');
      if (last !== undefined && compareKeys(last, key) >= 0) throw wrong('is out of order');
      if (isOfAccounts(key)) throw wrong('is about accounts, which stay where they were made');
      last = key;
      yield { key, value: bytesOf(fields, 'value') };
    }
    count += 1;
  }
  if (!isWhole)
    throw new CairnError('invalid_argument', `${input.name} has no line at its end that says so: it is not whole`);
}

/** Every key, in order. Keys that others add or delete meanwhile may be missed. */
async function* keysOf(kv: KvStore): AsyncGenerator<Uint8Array, undefined> {
  let after: Uint8Array | undefined;
  for (let more = true; more; ) {
    const page = await kv.range(everyKey, { after, keysOnly: true });
    for (const { key } of page.items) if (!stays(key)) yield key;
    after = page.items.at(-1)?.key ?? after;
    ({ more } = page);
  }
  return undefined;
}

function refuseWhenAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new CairnError('canceled', 'canceled');
}
