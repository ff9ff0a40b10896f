// Exports, imports and copies metadata. An export is JSON lines: a header, one line per key, and a trailer with the key
// count that detects truncation. Revisions are not exported; the importing store assigns its own. Accounts (whose
// secrets no server reveals), the bucket index and the stores' generations are neither exported nor changed by an import.

import type { MetadataRow } from '../../backup/metadata-pages.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import { refuseInnerCluster } from '../../cluster/nested-clusters.js';
import { allRows } from '../../meta/all-rows.js';
import { compareKeys, everyKey, isOfAccounts, isOfBucket, keyName } from '../../meta/keys.js';
import type { KvStore, Operation } from '../../meta/kv.js';
import { TxnWriter } from '../../meta/txn-writer.js';
import { generationsPrefix } from '../../store/replicated/placement/store-generation.js';
import { openText, readLines, wrongLine } from '../terminal/read-lines.js';
import { bytesOf, fieldsOf, parseJson, showBytes } from './meta-text.js';

const format = 'cairn metadata 1';

/** Keys that are specific to one deployment. */
const stays = (key: Uint8Array) => isOfAccounts(key) || isOfBucket(key) || keyName(key).startsWith(generationsPrefix);

/** Yields the lines of an export, read at a single revision. */
export async function* exportLines(kv: KvStore): AsyncGenerator<string> {
  let count = 0;
  let revision: number | undefined;
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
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
 * Replaces the store's contents with the export, in key order and in as few transactions as possible. A first pass
 * validates the whole file (`invalid_argument`) before anything is written.
 */
export async function importFile(kv: KvStore, path: string, signal: AbortSignal): Promise<ImportSummary> {
  if (path === '-')
    throw new CairnError(
      'invalid_argument',
      'cannot import from standard input, because the export is read twice: pass a file name',
    );
  for await (const _pair of readPairs(path)) throwIfCanceled(signal);
  await refuseSharedPrefix(kv);
  const summary: ImportSummary = { put: 0, deleted: 0 };
  const writer = new TxnWriter(kv);
  for await (const operation of differencesOf(readPairs(path), keysOf(kv))) {
    throwIfCanceled(signal);
    await writer.add(operation);
    summary[operation.kind === 'put' ? 'put' : 'deleted'] += 1;
  }
  await writer.end();
  return summary;
}

/** Makes the names in `to` equal to those in `from`. Returns the number of keys changed. */
export async function copyNames(from: KvStore, to: KvStore, signal: AbortSignal): Promise<number> {
  await refuseSharedPrefix(to);
  const writer = new TxnWriter(to);
  let changed = 0;
  for await (const operation of differencesOf(namesIn(from), namesIn(to))) {
    throwIfCanceled(signal);
    await writer.add(operation);
    changed += 1;
  }
  await writer.end();
  return changed;
}

/** A command has no configuration of the server, so it asks for the engine. */
async function refuseSharedPrefix(kv: KvStore): Promise<void> {
  if ((await kv.status()).engine === 'etcd') await refuseInnerCluster(kv);
}

/** Whether `kv` has a name that `other` lacks or maps to another value. */
export async function hasOwnNames(kv: KvStore, other: KvStore): Promise<boolean> {
  for await (const { kind } of differencesOf(namesIn(kv), namesIn(other))) if (kind === 'put') return true;
  return false;
}

/** A row without its value differs from every other. */
type PresentRow = Pick<MetadataRow, 'key'> & Partial<MetadataRow>;

/** Yields the operations that turn the `present` rows into the `wanted` ones. All three are in key order. */
async function* differencesOf(
  wanted: AsyncIterable<MetadataRow>,
  present: AsyncIterator<PresentRow, undefined>,
): AsyncGenerator<Operation> {
  let old = await present.next();
  for await (const { key, value } of wanted) {
    while (!old.done && compareKeys(old.value.key, key) < 0) {
      yield { kind: 'delete', range: { start: old.value.key } };
      old = await present.next();
    }
    let isSame = false;
    if (!old.done && compareKeys(old.value.key, key) === 0) {
      isSame = old.value.value !== undefined && compareKeys(old.value.value, value) === 0;
      old = await present.next();
    }
    if (!isSame) yield { kind: 'put', key, value };
  }
  for (; !old.done; old = await present.next()) yield { kind: 'delete', range: { start: old.value.key } };
}

/** Yields the portable rows (names, but nothing about nodes) in key order, read at a single revision. */
async function* namesIn(kv: KvStore): AsyncGenerator<MetadataRow, undefined> {
  const { dataKinds } = await import('../../server/data-kinds.js');
  for await (const row of allRows(kv)) if (dataKinds.isPortable(row.key)) yield row;
  return undefined;
}

/** Throws `invalid_argument` if a key is repeated or out of order, or if the file is truncated. */
async function* readPairs(path: string): AsyncGenerator<MetadataRow> {
  const input = openText(path);
  let count = -1;
  let last: Uint8Array | undefined;
  let isWhole = false;
  for await (const { text, number } of readLines(input)) {
    if (text.trim() === '') continue;
    const wrong = (words: string) => wrongLine(input.name, number, words);
    const fields = fieldsOf(parseJson(text, `line ${number} of ${input.name}`), `line ${number}`);
    if (count === -1) {
      if (fields.format !== format) throw wrong('is not the header of a metadata export');
    } else if (isWhole) {
      throw wrong('follows the end marker');
    } else if ('end' in fields) {
      if (fields.end !== count) throw wrong('has the wrong key count');
      isWhole = true;
    } else {
      const key = bytesOf(fields, 'key');
      if (last !== undefined && compareKeys(last, key) >= 0) throw wrong('is out of order');
      if (isOfAccounts(key)) throw wrong('is an account key, which cannot be imported');
      last = key;
      yield { key, value: bytesOf(fields, 'value') };
    }
    count += 1;
  }
  if (!isWhole) throw new CairnError('invalid_argument', `${input.name} is truncated: the end marker is missing`);
}

/** Yields the keys in order. Pages are read at different revisions, so concurrent changes may be missed. */
async function* keysOf(kv: KvStore): AsyncGenerator<PresentRow, undefined> {
  let after: Uint8Array | undefined;
  for (let more = true; more;) {
    const page = await kv.range(everyKey, { after, keysOnly: true });
    for (const { key } of page.items) if (!stays(key)) yield { key };
    after = page.items.at(-1)?.key ?? after;
    ({ more } = page);
  }
  return undefined;
}
