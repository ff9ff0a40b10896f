// Reads keys from the rows: the current state through head rows, and earlier revisions through version rows.

import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { storeLimits } from '../base/limits/store.js';
import { compareKeys, type KeySpan, spanOf } from './keys.js';
import type { KeyRange, KeyValue, Page, PageOptions } from './kv.js';
import { PageBuilder } from './page-builder.js';
import type { PresentKey } from './perform-txn.js';
import type { Row, RowReader } from './row-db.js';
import {
  decodeHead,
  decodeVersion,
  headBounds,
  headKey,
  type KeyHead,
  keyOfHead,
  keyOfVersion,
  type RowBounds,
  versionBounds,
  versionKey,
  versionsUpTo,
} from './rows.js';

/** Values per database read, after a read that has found only small ones. */
const smallValuesReadCountMax = 96;
const smallValueBytesMax = 1024;

const noBytes = new Uint8Array(0);

/** Returns one result per `headKey`, in order. */
export async function readHeads(reader: RowReader, rowKeys: readonly Uint8Array[]): Promise<(KeyHead | undefined)[]> {
  if (rowKeys.length === 0) return [];
  const rows = await reader.getMany(rowKeys);
  return rows.map((row, i) => row && decodeHead(rowKeys[i]!, row));
}

/** Returns the keys' values, in order. The heads must come from the same state; a missing value throws `corrupt`. */
export async function readValues(reader: RowReader, keys: readonly PresentKey[]): Promise<Uint8Array[]> {
  if (keys.length === 0) return [];
  const rowKeys = keys.map(({ key, head }) => versionKey(key, head.revision));
  const rows = await reader.getMany(rowKeys);
  return rows.map((row, i) => {
    if (row === undefined) throw new CairnError('corrupt', 'the value of a metadata key is missing');
    return decodeVersion(rowKeys[i]!, row).value;
  });
}

/** How many values to read after these. Their sizes are unknown, but neighbors are usually alike. */
export function nextValuesCount(last: readonly (Uint8Array | undefined)[]): number {
  const areSmall = last.length > 0 && last.every((value) => (value?.length ?? 0) <= smallValueBytesMax);
  return areSmall ? smallValuesReadCountMax : metadataLimits.kvValuesReadCountMax;
}

/**
 * Reads a key's current value. Retries if it was overwritten and swept after its head was read. Throws `corrupt` if the
 * value is missing although the head is unchanged.
 */
export async function readKey(reader: RowReader, key: Uint8Array): Promise<KeyValue | undefined> {
  for (let missing: number | undefined; ;) {
    const [head] = await readHeads(reader, [headKey(key)]);
    if (head === undefined) return undefined;
    if (head.revision === missing) throw new CairnError('corrupt', 'the value of a metadata key is missing');
    const rowKey = versionKey(key, head.revision);
    const [row] = await reader.getMany([rowKey]);
    if (row !== undefined) return { key, value: decodeVersion(rowKey, row).value, ...head };
    missing = head.revision;
  }
}

export async function readKeyAt(reader: RowReader, key: Uint8Array, revision: number): Promise<KeyValue | undefined> {
  const cursor = reader.cursor(versionsUpTo(key, revision));
  try {
    const [row] = await cursor.next(1);
    return row && keyValueOf(row);
  } finally {
    await cursor.close();
  }
}

/** The reader must be a snapshot, or nothing may be written meanwhile. */
export async function readPage(reader: RowReader, range: KeyRange, options: PageOptions): Promise<Page> {
  const { limit = metadataLimits.kvPageCountMax, after, keysOnly = false } = options;
  const found = await presentKeys(reader, spanOf(range, after), limit + 1);
  const page = new PageBuilder(limit, found.splice(limit).length > 0);
  let values: Uint8Array[] = [];
  while (found.length > 0 && !page.isFull) {
    const step = found.splice(0, nextValuesCount(values));
    if (!keysOnly) values = await readValues(reader, step);
    for (const [at, { key, head }] of step.entries()) {
      const { createRevision, revision, version } = head;
      page.add({ key, value: values[at] ?? noBytes, createRevision, revision, version });
    }
  }
  const { items, more } = page.end();
  return { items, more: more || found.length > 0 };
}

export async function readPageAt(
  reader: RowReader,
  range: KeyRange,
  revision: number,
  options: PageOptions,
): Promise<Page> {
  const { limit = metadataLimits.kvPageCountMax, after, keysOnly = false } = options;
  const page = new PageBuilder(limit);
  for await (const item of itemsAt(reader, spanOf(range, after), revision)) {
    page.add(keysOnly ? { ...item, value: noBytes } : item);
    if (page.hasMore) break;
  }
  return page.end();
}

export async function countKeys(reader: RowReader, range: KeyRange): Promise<number> {
  let count = 0;
  for await (const rows of rowsIn(reader, headBounds(spanOf(range)), true)) count += rows.length;
  return count;
}

export async function countKeysAt(reader: RowReader, range: KeyRange, revision: number): Promise<number> {
  let count = 0;
  for await (const _item of itemsAt(reader, spanOf(range), revision)) count += 1;
  return count;
}

export async function presentKeys(reader: RowReader, span: KeySpan, countMax: number): Promise<PresentKey[]> {
  const found: PresentKey[] = [];
  for await (const rows of rowsIn(reader, headBounds(span), false, Math.min(countMax, storeLimits.indexStepRowsMax))) {
    for (const [rowKey, row] of rows) found.push({ key: keyOfHead(rowKey), head: decodeHead(rowKey, row) });
    if (found.length >= countMax) break;
  }
  return found.slice(0, countMax);
}

/** Yields the rows in batches, as the cursor returns them. */
export async function* rowsIn(
  reader: RowReader,
  bounds: RowBounds,
  keysOnly: boolean,
  stepCount: number = storeLimits.indexStepRowsMax,
): AsyncGenerator<Row[]> {
  if (compareKeys(bounds.gte, bounds.lt) >= 0) return;
  const cursor = reader.cursor(bounds, { keysOnly });
  try {
    for (;;) {
      const rows = await cursor.next(stepCount);
      if (rows.length === 0) return;
      yield rows;
    }
  } finally {
    await cursor.close();
  }
}

/** The newest version of each key up to the revision, without the keys that were deleted by then. */
async function* itemsAt(reader: RowReader, span: KeySpan, revision: number): AsyncGenerator<KeyValue> {
  let decided: Uint8Array | undefined;
  for await (const rows of rowsIn(reader, versionBounds(span), false)) {
    for (const row of rows) {
      const version = keyOfVersion(row[0]);
      if (version.revision > revision) continue;
      if (decided !== undefined && compareKeys(decided, version.key) === 0) continue;
      decided = version.key;
      const item = keyValueOf(row);
      if (item !== undefined) yield item;
    }
  }
}

function keyValueOf([rowKey, row]: Row): KeyValue | undefined {
  const { key, revision } = keyOfVersion(rowKey);
  const { deleted, createRevision, version, value } = decodeVersion(rowKey, row);
  return deleted ? undefined : { key, value, createRevision, revision, version };
}
