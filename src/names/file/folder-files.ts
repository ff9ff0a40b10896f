// Reads all files below a folder. A folder is a prefix of names that is empty or ends in a slash; it has no row of its own.

import { yieldTurn } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import type { Within } from '../../base/names/namespace.js';
import { currentRevision } from '../../meta/current-revision.js';
import { prefixRange } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { FileInfo } from './file-info.js';
import { decodeFileRow, fileInfo, fileKeys, fileNamesWithin } from './file-rows.js';

export interface FolderScan extends Within {
  readonly prefix: string;
  /** Only these relative paths, each of a file or a folder. None may cover another. */
  readonly only?: readonly string[] | undefined;
  /** Reads all pages at one revision. The scan fails with `out_of_range` if it outlasts the metadata's history. */
  readonly isAtomic?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Yields the latest versions in pages, sorted by UTF-8 name. */
export async function* folderFiles(
  kv: KvStore,
  { prefix, only, within, isAtomic, signal }: FolderScan,
): AsyncGenerator<FileInfo[]> {
  const rows = fileNamesWithin(
    fileNamesWithin(kv, within),
    only?.map((name) => prefix + name),
  );
  const revision = isAtomic ? await currentRevision(kv) : undefined;
  for (let after: Uint8Array | undefined, more = true; more;) {
    await yieldTurn(signal);
    const page = await rows.range(prefixRange(fileKeys.byName(prefix)), { after, revision });
    yield page.items.map(({ value }) => decodeFileRow(value)).map((row) => fileInfo(row, row.latest));
    after = page.items.at(-1)?.key;
    more = page.more;
  }
}

export function folderNotFound(prefix: string): CairnError {
  return new CairnError('not_found', `there are no files in the folder ${JSON.stringify(prefix)}`);
}
