// Lists file names as a folder hierarchy.

import { CairnError } from '../../base/errors.js';
import { type DelimitedPage, listDelimited } from '../../base/names/delimited-listing.js';
import { keyText, prefixRange } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import type { FileInfo } from './file-info.js';
import { decodeFileRow, fileInfo, fileKeys } from './file-rows.js';

export interface FolderRequest {
  /** For example, `photos/` lists the folder `photos`. */
  readonly prefix: string;
  /** A slash by default. Empty to list the files of all subfolders. */
  readonly delimiter?: string | undefined;
  /** Start after this file or folder name. */
  readonly after?: string | undefined;
  readonly limit: number;
}

/** Sorted by UTF-8 name. */
export type FolderPage = DelimitedPage<FileInfo>;

/** A file's latest version, or a folder name with its trailing delimiter. */
export type FolderEntry = FolderPage['entries'][number];

/** Throws `invalid_argument` if `after` does not start with the prefix. */
export async function listFolder(
  kv: Pick<KvStore, 'range'>,
  { prefix, delimiter = '/', after = '', limit }: FolderRequest,
): Promise<FolderPage> {
  if (after !== '' && !after.startsWith(prefix)) {
    const subject = { kind: 'parameter', id: 'after' } as const;
    throw new CairnError('invalid_argument', `after must start with ${JSON.stringify(prefix)}`, { subject });
  }
  const [range, nameStart] = [prefixRange(fileKeys.byName(prefix)), fileKeys.byName('').length];
  const { entries, more } = await listDelimited<KeyValue>(
    {
      read: (last, count) => kv.range(range, { after: fileKeys.byName(last), limit: count }),
      nameOf: ({ key }) => keyText(key).slice(nameStart),
    },
    { prefix, delimiter, after, limit },
  );
  const decoded = entries.map((entry): FolderEntry => {
    if ('folder' in entry) return entry;
    const row = decodeFileRow(entry.file.value);
    return { file: fileInfo(row, row.latest) };
  });
  return { entries: decoded, more };
}
