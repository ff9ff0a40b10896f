// Lists file names as a folder hierarchy, with `/` as the delimiter. The scan seeks past a subfolder after finding its
// first file, so the cost does not grow with the subfolder's size. Each read is sized by the yield of the last one: short
// among large subfolders, and long among files.

import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { compareKeys, nextKey, prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { FileInfo } from './file-info.js';
import { decodeFileRow, fileInfo, fileKeys } from './file-rows.js';

/** Rows of a subfolder that a folder listing reads through. Beyond about this many, a new seek is cheaper. */
const folderRowsPerSeekCount = 8;

export interface FolderRequest {
  /** For example, `photos/` lists the folder `photos`. */
  readonly prefix: string;
  /** Start after this file or folder name. */
  readonly after?: string | undefined;
  readonly limit: number;
}

/** A file's latest version, or a folder name with its trailing slash. */
export type FolderEntry = { readonly file: FileInfo } | { readonly folder: string };

export interface FolderPage {
  /** Sorted by UTF-8 name. */
  readonly entries: readonly FolderEntry[];
  readonly more: boolean;
}

/** Throws `invalid_argument` if `after` does not start with the prefix. */
export async function listFolder(
  kv: Pick<KvStore, 'range'>,
  { prefix, after = '', limit }: FolderRequest,
): Promise<FolderPage> {
  if (after !== '' && !after.startsWith(prefix)) {
    const subject = { kind: 'parameter', id: 'after' } as const;
    throw new CairnError('invalid_argument', `after must start with ${JSON.stringify(prefix)}`, { subject });
  }
  const { end } = prefixRange(fileKeys.byName(prefix));
  let start = after === '' ? fileKeys.byName(prefix) : keyAfter(after, after.length > prefix.length);
  const entries: FolderEntry[] = [];
  let rowsCount: number = fileLimits.filesPageCountMax + 1;
  for (let isMore = true; isMore && entries.length <= limit; ) {
    const before = entries.length;
    // Fetch one extra entry to detect a next page.
    const page = await kv.range({ start, end }, { limit: Math.min(rowsCount, limit + 1 - before) });
    for (const { key, value } of page.items) {
      if (compareKeys(key, start) < 0) continue;
      const row = decodeFileRow(value);
      const slash = row.name.indexOf('/', prefix.length);
      const isInFolder = slash >= 0;
      const name = isInFolder ? row.name.slice(0, slash + 1) : row.name;
      entries.push(isInFolder ? { folder: name } : { file: fileInfo(row, row.latest) });
      start = keyAfter(name, isInFolder);
    }
    isMore = page.more;
    rowsCount = Math.min(metadataLimits.kvPageCountMax, folderRowsPerSeekCount * (entries.length - before));
  }
  return { entries: entries.slice(0, limit), more: entries.length > limit };
}

/** The first key after a file, or after all files of a folder. */
function keyAfter(name: string, mayBeFolder: boolean): Uint8Array {
  const key = fileKeys.byName(name);
  return mayBeFolder && name.endsWith('/') ? prefixRange(key).end! : nextKey(key);
}
