// The transaction that adds versions to files.

import { absent, unchanged } from '../../meta/keys.js';
import type { Compare, KeyValue, KvStore, Operation, ReadOptions } from '../../meta/kv.js';
import type { RootWriter } from '../../store/gc/deletion-epoch.js';
import { deletedKeys } from './deleted-rows.js';
import { readCounts, sumCounts } from './file-counts.js';
import type { FileCounts, FileInfo } from './file-info.js';
import {
  countsRowOf,
  decodeFileRow,
  encodeCounts,
  encodeVersionRow,
  type FileRow,
  fileInfo,
  fileKeys,
  putsOfFile,
} from './file-rows.js';

/** A file's row, with the revision at which it was read. */
export interface FoundFile {
  readonly item: KeyValue;
  readonly row: FileRow;
}

export function foundFile(item: KeyValue | undefined): FoundFile | undefined {
  return item && { item, row: decodeFileRow(item.value) };
}

/** Extra conditions and writes that commit atomically with a new version. */
export interface ExtraTxn {
  readonly compares: readonly Compare[];
  readonly operations: (added: FileInfo) => readonly Operation[];
  /** Called after the transaction fails. Throws if `compares` caused the failure. */
  readonly check: () => Promise<void>;
}

export interface AddedVersion {
  /** Undefined for the first version of a file. */
  readonly before: FoundFile | undefined;
  /** For a first version: the row with the name's `UsedNumber`, if there is one. */
  readonly usedNumber?: KeyValue | undefined;
  /** The file with the new version as its latest. */
  readonly row: FileRow;
  readonly extra?: ExtraTxn | undefined;
}

/**
 * Atomically adds one version to each file. The names must be distinct. Returns false if a file or its counters
 * changed since they were read, or an extra condition does not hold.
 */
export async function putVersions(
  kv: Pick<KvStore, 'get'>,
  writer: RootWriter,
  added: readonly AddedVersion[],
  options?: ReadOptions,
): Promise<boolean> {
  const compares: Compare[] = [];
  const success: Operation[] = [];
  for (const { before, usedNumber, row, extra } of added) {
    const { fileId, name, latest } = row;
    if (before === undefined) {
      compares.push(absent(fileKeys.byName(name)), absent(fileKeys.byId(fileId)));
      compares.push(unchanged(deletedKeys.numberOf(name), usedNumber));
    } else compares.push(unchanged(before.item.key, before.item));
    success.push(...putsOfFile(row), {
      kind: 'put',
      key: fileKeys.version(fileId, latest.version),
      value: encodeVersionRow(latest),
    });
    if (extra === undefined) continue;
    compares.push(...extra.compares);
    success.push(...extra.operations(fileInfo(row, latest)));
  }
  const counts = [...countsToAdd(added)].map(async ([, { fileId, more }]) => {
    const { key, item, counts } = await readCounts(kv, fileId, options);
    compares.push(unchanged(key, item));
    success.push({ kind: 'put', key, value: encodeCounts(sumCounts(counts, more)) });
  });
  await Promise.all(counts);
  return (await writer.txn({ compares, success })).succeeded;
}

/** The increment for each counter shard, with the id of one file in that shard. */
function countsToAdd(added: readonly AddedVersion[]) {
  const sums = new Map<string, { readonly fileId: string; readonly more: FileCounts }>();
  for (const { before, row } of added) {
    const { fileId, latest } = row;
    const { chunkCount: chunks, bytes } = latest.manifest;
    const one: FileCounts = { files: before === undefined ? 1 : 0, versions: 1, chunks, bytes };
    const countsRow = countsRowOf(fileId);
    const others = sums.get(countsRow);
    sums.set(countsRow, { fileId, more: others === undefined ? one : sumCounts(others.more, one) });
  }
  return sums;
}
