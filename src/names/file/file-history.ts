// Reads the versions of a file from the newest down. Their rows sort the other way, so each read takes a window of
// version numbers. The window widens where prunes have left few versions, and the scan ends when it has met them all.

import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { type ExpiringVersions, type KeepRule, mayPrune } from '../../base/names/keep-rule.js';
import { expiringVersions, surplusVersions, type VersionHistory } from '../../base/names/version-history.js';
import type { KvStore } from '../../meta/kv.js';
import { decodeVersionRow, type FileRow, fileKeys, type VersionRow } from './file-rows.js';

type Rows = Pick<KvStore, 'range'>;

/** Undefined if the file has no such version. */
export async function findVersionRow(
  kv: Pick<KvStore, 'get'>,
  { fileId, latest }: FileRow,
  version: number,
): Promise<VersionRow | undefined> {
  if (version === latest.version) return latest;
  const mayExist = Number.isInteger(version) && version >= 1 && version < latest.version;
  const item = mayExist ? await kv.get(fileKeys.version(fileId, version)) : undefined;
  return item && decodeVersionRow(item.value);
}

/** Throws `not_found` if the file has no such version. */
export async function readVersionRow(kv: Pick<KvStore, 'get'>, row: FileRow, version: number): Promise<VersionRow> {
  const found = await findVersionRow(kv, row, version);
  if (found !== undefined) return found;
  const subject = { kind: 'file', id: row.fileId, version } as const;
  throw new CairnError('not_found', `${row.fileId} has no version ${version}`, { subject });
}

/** Yields the versions numbered `from` and below. */
export async function* newestFirst(kv: Rows, row: FileRow, from = row.latest.version): AsyncGenerator<VersionRow> {
  const wantedCount = fileLimits.filesPageCountMax;
  let leftCount = row.versions;
  let width = Math.min(wantedCount, leftCount);
  for (let newest = from; newest > 0 && leftCount > 0;) {
    const oldest = Math.max(1, newest - width + 1);
    const range = { start: fileKeys.version(row.fileId, oldest), end: fileKeys.version(row.fileId, newest + 1) };
    const { items, more } = await kv.range(range);
    if (more && oldest < newest) {
      // The page lacks the newest rows of the window.
      width = Math.ceil((newest - oldest) / 2);
      continue;
    }
    for (const { value } of items.toReversed()) yield decodeVersionRow(value);
    leftCount -= items.length;
    newest = oldest - 1;
    if (items.length < wantedCount) width = leftCount <= metadataLimits.kvPageCountMax ? newest : 2 * width;
  }
}

export function fileHistory(kv: Rows, row: FileRow): VersionHistory<VersionRow> {
  return { newestFirst: newestFirst(kv, row), moved: row.moved };
}

export async function expiringOfFile(
  kv: Rows,
  row: FileRow,
  rule: KeepRule | undefined,
  now: number,
): Promise<ExpiringVersions | undefined> {
  if (!mayPrune(rule, row.versions)) return undefined;
  return expiringVersions(surplusVersions(fileHistory(kv, row), rule, now), now);
}
