// Reads and sums the sharded counters of files, versions, chunks and bytes.

import type { KeyValue, KvStore, ReadOptions } from '../../meta/kv.js';
import type { FileCounts } from './file-info.js';
import { decodeCounts, fileKeys } from './file-rows.js';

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
