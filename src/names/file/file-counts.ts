// Reads and sums the sharded counters of files, versions, chunks and bytes.

import { prefixRange } from '../../meta/keys.js';
import type { KeyValue, KvStore, ReadOptions } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
import type { FileCounts } from './file-info.js';
import { decodeCounts, type FileRow, fileKeys, noFiles } from './file-rows.js';

/** One counter shard. */
export interface CountsRow {
  readonly key: Uint8Array;
  /** The row as read; undefined if it does not exist yet. */
  readonly item: KeyValue | undefined;
  readonly counts: FileCounts;
}

/** Reads the shard that counts this file. */
export async function readCounts(kv: Pick<KvStore, 'get'>, fileId: string, options?: ReadOptions): Promise<CountsRow> {
  const key = fileKeys.countsOf(fileId);
  const item = await kv.get(key, options);
  return { key, item, counts: decodeCounts(item?.value) };
}

/** Sums all shards. `revision` is that of the last change to any file. */
export async function sumOfCounts(kv: Pick<KvStore, 'range'>): Promise<{ revision: number; counts: FileCounts }> {
  const items = await readRows(kv, prefixRange(fileKeys.counts()));
  const revision = items.reduce((latest, item) => Math.max(latest, item.revision), 0);
  return { revision, counts: items.map(({ value }) => decodeCounts(value)).reduce(sumCounts, noFiles) };
}

/** What a file adds to the counters, or with a `sign` of -1, what its deletion does. */
export function countsOfFile({ versions, chunks, bytes }: FileRow, sign: 1 | -1 = 1): FileCounts {
  return { files: sign, versions: sign * versions, chunks: sign * chunks, bytes: sign * bytes };
}

export function sumCounts(a: FileCounts, b: FileCounts): FileCounts {
  return {
    files: a.files + b.files,
    versions: a.versions + b.versions,
    chunks: a.chunks + b.chunks,
    bytes: a.bytes + b.bytes,
  };
}

/** A negative count means that a concurrent change came between reading the file and reading its counters. */
export function hasNegativeCount({ files, versions, chunks, bytes }: FileCounts): boolean {
  return Math.min(files, versions, chunks, bytes) < 0;
}
