// What lies right below a prefix of file names, as in a folder. Names are names and no paths, but people put slashes into them. A
// folder is found by its first file, and all others in it are passed over, so it costs the same however many they are.

import { CairnError } from '../../base/errors.js';
import { compareKeys, nextKey, prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { FileInfo } from './file-info.js';
import { decodeFileRow, fileInfo, fileKeys } from './file-rows.js';

export interface FolderRequest {
  /** Only names that begin with it: `photos/` for what lies in `photos`. */
  readonly prefix: string;
  /** Only what comes behind this name, of a file or a folder. */
  readonly after?: string | undefined;
  readonly limit: number;
}

/** The latest version of a file, or the name of a folder with the slash at its end. */
export type FolderEntry = { readonly file: FileInfo } | { readonly folder: string };

export interface FolderPage {
  /** Sorted by the UTF-8 of their names. */
  readonly entries: readonly FolderEntry[];
  /** Whether something comes behind them. */
  readonly more: boolean;
}

/** `invalid_argument` if `after` does not begin with the prefix. */
export async function listFolder(
  kv: Pick<KvStore, 'range'>,
  { prefix, after = '', limit }: FolderRequest,
): Promise<FolderPage> {
  if (after !== '' && !after.startsWith(prefix)) {
    const subject = { kind: 'parameter', id: 'after' } as const;
    throw new CairnError('invalid_argument', `after has to begin with ${JSON.stringify(prefix)}`, { subject });
  }
  const { end } = prefixRange(fileKeys.byName(prefix));
  let start = after === '' ? fileKeys.byName(prefix) : keyBehind(after, after.length > prefix.length);
  const entries: FolderEntry[] = [];
  for (let isMore = true; isMore && entries.length <= limit; ) {
    // One entry too many shows that there are more.
    const page = await kv.range({ start, end }, { limit: limit + 1 - entries.length });
    for (const { key, value } of page.items) {
      if (compareKeys(key, start) < 0) continue;
      const row = decodeFileRow(value);
      const slash = row.name.indexOf('/', prefix.length);
      const isInFolder = slash >= 0;
      const name = isInFolder ? row.name.slice(0, slash + 1) : row.name;
      entries.push(isInFolder ? { folder: name } : { file: fileInfo(row, row.latest) });
      start = keyBehind(name, isInFolder);
    }
    isMore = page.more;
  }
  return { entries: entries.slice(0, limit), more: entries.length > limit };
}

/** The first key behind a file, or behind all files of a folder. */
function keyBehind(name: string, mayBeFolder: boolean): Uint8Array {
  const key = fileKeys.byName(name);
  return mayBeFolder && name.endsWith('/') ? prefixRange(key).end! : nextKey(key);
}
