// What lies right inside a directory of a tree.

import type { TreeItem } from './tree-item.js';
import type { TreeReader } from './tree-reader.js';

/**
 * In order of the names' bytes, where a directory counts as `name/`. A directory among them comes once, in place of all that it
 * holds, which is not read. Nothing for a path that is no directory.
 */
export async function* listDirectoryItems(
  reader: TreeReader,
  directory: string,
): AsyncGenerator<TreeItem, void, undefined> {
  const prefix = directory === '' ? '' : `${directory}/`;
  let after: string | undefined = directory;
  while (after !== undefined) {
    const items = reader.items({ path: directory, after });
    after = undefined;
    for await (const item of items) {
      const slash = item.path.indexOf('/', prefix.length);
      if (slash < 0) {
        yield item;
        continue;
      }
      const path = item.path.slice(0, slash);
      yield { kind: 'directory', path };
      // All that lies below begins with `path/`; the first path that may come after that is `path0`.
      after = `${path}0`;
      const neighbour = await reader.find(after);
      if (neighbour !== undefined) yield neighbour;
      break;
    }
  }
}
