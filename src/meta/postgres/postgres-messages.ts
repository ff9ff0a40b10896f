// The JSON requests and responses of the functions in `postgres-schema.ts`, and their conversion to the metadata's types.

import { metadataLimits } from '../../base/limits/metadata.js';
import { spanOf } from '../keys.js';
import type { KeyRange, KeyValue, KvEvent, Operation, PageOptions, Txn, WatchBatch } from '../kv.js';

/** Bytes in PostgreSQL's hex format. */
type Bytea = string;

/** The state of the database, which every response includes. */
export interface State {
  readonly format: number;
  readonly revision: number;
  readonly compacted: number;
  readonly commit_number: number;
  readonly commit_id: string;
}

/** The value is null for a delete. */
type Item = readonly [key: Bytea, value: Bytea | null, createRevision: number, revision: number, version: number];

export interface Outcome {
  readonly succeeded: boolean;
  /** The revision whose state the transaction saw. */
  readonly before: number;
  /** How many keys each put or delete has changed. Null if a delete had too many. */
  readonly counts: readonly number[] | null;
}

export type Span = ReturnType<typeof encodeSpan>;

export interface Functions {
  /** Returns a page for each of the first spans, at least one. */
  read_pages(request: { revision?: number | undefined; spans: readonly Span[] }): { items: Item[]; more: boolean }[];
  /** `last` is the last counted key if the count has reached the span's limit. */
  count_keys(request: Span & { revision: number | undefined }): { count: number; last: Bytea | null };
  read_changes(request: { after: number }): Item[];
  /** `id` makes the request idempotent. `after` is the number of a commit that precedes its first attempt. */
  commit_txns(request: { id: string; after: number; txns: ReturnType<typeof encodeTxn>[] }): Outcome[];
  compact(request: { revision: number }): null;
  sweep(request: null): boolean;
}

const encodeBytes = (bytes: Uint8Array): Bytea => `\\x${Buffer.from(bytes).toString('hex')}`;

export const decodeBytes = (text: Bytea): Uint8Array => new Uint8Array(Buffer.from(text.slice(2), 'hex'));

const afterAllKeys = encodeBytes(new Uint8Array(metadataLimits.kvKeyBytesMax + 1).fill(0xff));

function encodeBounds(range: KeyRange, after?: Uint8Array) {
  const { start, end } = spanOf(range, after);
  return { low: encodeBytes(start), high: end === undefined ? afterAllKeys : encodeBytes(end) };
}

export function encodeSpan(
  range: KeyRange,
  { after, limit = metadataLimits.kvPageCountMax, keysOnly }: PageOptions = {},
) {
  return { most: limit, keys_only: keysOnly === true, ...encodeBounds(range, after) };
}

/** Omits the reads. */
export function encodeTxn({ compares = [], success, failure = [] }: Txn) {
  const encodeWrites = (operations: readonly Operation[]) =>
    operations
      .filter(({ kind }) => kind !== 'range')
      .map((write) =>
        write.kind === 'put'
          ? { key: encodeBytes(write.key), value: encodeBytes(write.value) }
          : encodeBounds(write.range),
      );
  return {
    compares: compares.map(({ key, target, is, value }) => ({
      key: encodeBytes(key),
      target,
      is,
      ...(target === 'value' ? { value: encodeBytes(value) } : { number: value }),
    })),
    success: encodeWrites(success),
    failure: encodeWrites(failure),
  };
}

export function decodeItem([key, value, createRevision, revision, version]: Item): KeyValue {
  return { key: decodeBytes(key), value: decodeBytes(value!), createRevision, revision, version };
}

/** Groups changes by revision. */
export function decodeChanges(items: readonly Item[]): WatchBatch[] {
  const batches: { revision: number; events: KvEvent[] }[] = [];
  for (const item of items) {
    const [key, value, , revision] = item;
    if (batches.at(-1)?.revision !== revision) batches.push({ revision, events: [] });
    const event: KvEvent =
      value === null ? { kind: 'delete', key: decodeBytes(key), revision } : { kind: 'put', item: decodeItem(item) };
    batches.at(-1)!.events.push(event);
  }
  return batches;
}
