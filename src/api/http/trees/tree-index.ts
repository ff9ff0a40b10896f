// Lists the entries of a tree's directory for its HTML index.

import { errorCode } from '../../../base/errors.js';
import { listDirectoryItems } from '../../../format/tree/list-directory.js';
import { resolvePath } from '../../../format/tree/resolve-path.js';
import type { TreeReader } from '../../../format/tree/tree-reader.js';
import type { Exchange } from '../exchange.js';
import type { IndexEntry } from '../html-index.js';

/** rclone would take the links in a directory's own index.html for its entries. */
export function isRclone(exchange: Exchange): boolean {
  return exchange.header('user-agent')?.startsWith('rclone/') === true;
}

/** A symbolic link has a URL only if it leads to a file. One to a directory could lead a recursive client in circles. */
export async function* indexEntries(reader: TreeReader, directory: string): AsyncGenerator<IndexEntry> {
  for await (const item of listDirectoryItems(reader, directory)) {
    const names = item.path.split('/');
    const name = names.at(-1)!;
    if (item.kind === 'directory') yield { name, kind: 'directory' };
    else if (item.kind === 'file') yield { name, kind: 'file', size: item.digest.size, modifiedAt: item.modifiedAt };
    else {
      const found = await resolvePath(reader, names).catch((error) =>
        errorCode(error) === 'not_found' ? undefined : Promise.reject(error),
      );
      const size = found?.kind === 'file' ? found.digest.size : undefined;
      yield { name, kind: size === undefined ? 'other' : 'file', size, target: item.target };
    }
  }
}
