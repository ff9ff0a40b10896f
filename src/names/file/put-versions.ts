// The transaction that adds versions to files.

import { absent, unchanged } from '../../meta/keys.js';
import type { Compare, KeyValue, KvStore, Operation } from '../../meta/kv.js';
import type { RootWriter } from '../../store/gc/deletion-epoch.js';
import { readCounts, sumCounts } from './file-counts.js';
import type { FileCounts, FileInfo } from './file-info.js';
import {
  countsRowOf,
  decodeFileRow,
  encodeCounts,
  encodeFileRow,
  encodeVersionRow,
  type FileRow,
  fileInfo,
  fileKeys,
} from './file-rows.js';

/** A file as it was read. */
export interface FoundFile {
  readonly item: KeyValue;
  readonly row: FileRow;
}

export function foundFile(item: KeyValue | undefined): FoundFile | undefined {
  return item && { item, row: decodeFileRow(item.value) };
}

/** What else belongs to the transaction that adds a version. */
export interface Beside {
  readonly compares: readonly Compare[];
  readonly operations: (added: FileInfo) => readonly Operation[];
  /** Called when the transaction was refused. Throws if these compares were the reason. */
  readonly check: () => Promise<void>;
}

export interface AddedVersion {
  /** Undefined for the first version of a file. */
  readonly before: FoundFile | undefined;
  /** The file with the new version as its latest. */
  readonly row: FileRow;
  readonly beside?: Beside | undefined;
}

export interface PutVersions {
  readonly succeeded: boolean;
  /** After a failure: the files that have the names now, in order. */
  readonly found: readonly (FoundFile | undefined)[];
}

/**
 * Adds a version to each of these files, which must have different names. Fails, and changes nothing, if one of the files or their
 * counts have changed since they were read, or a compare of `beside` does not hold.
 */
export async function putVersions(
  kv: Pick<KvStore, 'get'>,
  writer: RootWriter,
  added: readonly AddedVersion[],
): Promise<PutVersions> {
  const compares: Compare[] = [];
  const success: Operation[] = [];
  const failure: Operation[] = [];
  for (const { before, row, beside } of added) {
    const { fileId, latest } = row;
    const [byId, byName] = [fileKeys.byId(fileId), fileKeys.byName(row.name)];
    const value = encodeFileRow(row);
    if (before === undefined) compares.push(absent(byName), absent(byId));
    else compares.push(unchanged(before.item.key, before.item));
    success.push(
      { kind: 'put', key: byId, value },
      { kind: 'put', key: byName, value },
      { kind: 'put', key: fileKeys.version(fileId, latest.version), value: encodeVersionRow(latest) },
    );
    failure.push({ kind: 'range', range: { start: byName } });
    if (beside === undefined) continue;
    compares.push(...beside.compares);
    success.push(...beside.operations(fileInfo(row, latest)));
  }
  const counts = [...countsToAdd(added)].map(async ([, { fileId, more }]) => {
    const { key, item, counts } = await readCounts(kv, fileId);
    compares.push(unchanged(key, item));
    success.push({ kind: 'put', key, value: encodeCounts(sumCounts(counts, more)) });
  });
  await Promise.all(counts);
  const { succeeded, results } = await writer.txn({ compares, success, failure });
  if (succeeded) return { succeeded, found: [] };
  return {
    succeeded,
    found: results.map((result) => foundFile(result.kind === 'range' ? result.items[0] : undefined)),
  };
}

/** What each row of counts grows by, with a file that is counted there. */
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
