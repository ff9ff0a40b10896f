// The counts of files: how they are read and added up.

import type { KeyValue, KvStore } from '../../meta/kv.js';
import type { FileCounts } from './file-info.js';
import { decodeCounts, fileKeys } from './file-rows.js';

/** One of the rows over which the counts are spread. */
export interface CountsRow {
  readonly key: Uint8Array;
  /** As it was read; undefined as long as there is none. */
  readonly item: KeyValue | undefined;
  readonly counts: FileCounts;
}

/** The row in which this file is counted. */
export async function readCounts(kv: Pick<KvStore, 'get'>, fileId: string): Promise<CountsRow> {
  const key = fileKeys.countsOf(fileId);
  const item = await kv.get(key);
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

/** The counts are later than the file that was subtracted: another change came in between. */
export function isTooFew({ files, versions, chunks, bytes }: FileCounts): boolean {
  return Math.min(files, versions, chunks, bytes) < 0;
}
