// The rows of deleted files (docs/reference/formats.md, "Deleted files"). A delete that spares a file replaces the file's own rows
// with these, and leaves its version rows, which stay GC roots. So no read, listing or quota meets the file.

import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KeyRange, KeyValue, Operation } from '../../meta/kv.js';
import { encodeFileRow, type FileRow, lastNumberOf } from './file-rows.js';

export const deletedKeys = {
  /** The files whose names start with the prefix. */
  below: (prefix: string) => textKey(`file/deleted/name/${prefix}`),
  /** Those of one name sort newest first. */
  file: ({ name, fileId }: FileRow, deletedAt: number) =>
    deletedKeys.below(`${name}\0${(2 ** 48 - 1 - Math.floor(deletedAt)).toString(16).padStart(12, '0')}${fileId}`),
  nameOf: (fileId: string) => textKey(`file/deleted/id/${fileId}`),
  numberOf: (name: string) => textKey(`file/deleted/number/${name}`),
};

export function deletedFilesNamed(name: string): KeyRange {
  return prefixRange(deletedKeys.below(`${name}\0`));
}

/** The highest version number of a name's deleted files. A new file continues there, so that theirs get no other content. */
export interface UsedNumber {
  readonly version: number;
  /** The end of the last of their grace periods. */
  readonly until: number;
}

export function decodeUsedNumber(item: KeyValue | undefined): UsedNumber {
  return item === undefined ? { version: 0, until: 0 } : (decodeJsonRow(item.value) as UsedNumber);
}

/** With an `until` of 0, the file only waits for the deletion of its version rows. `used` is the name's current row. */
export function putsOfDeleted(row: FileRow, at: number, until: number, used: KeyValue | undefined): Operation[] {
  const puts: Operation[] = [
    { kind: 'put', key: deletedKeys.file(row, at), value: encodeFileRow({ ...row, deleted: { at, until } }) },
    { kind: 'put', key: deletedKeys.nameOf(row.fileId), value: textKey(row.name) },
  ];
  if (until === 0) return puts;
  const before = decodeUsedNumber(used);
  const number = { version: Math.max(before.version, lastNumberOf(row)), until: Math.max(before.until, until) };
  return [...puts, { kind: 'put', key: deletedKeys.numberOf(row.name), value: encodeJsonRow(number) }];
}

export function deletesOfDeleted(row: FileRow): Operation[] {
  const keys = [deletedKeys.file(row, row.deleted!.at), deletedKeys.nameOf(row.fileId)];
  return keys.map((start) => ({ kind: 'delete', range: { start } }));
}
