// Lists the direct children of a directory in a tree.

import type { TreeItem } from './tree-item.js';
import type { TreeReader } from './tree-reader.js';

/**
 * Yields in byte order of names, where a directory sorts as `name/`. A subdirectory is yielded once, without reading
 * its contents. Yields nothing if the path is not a directory.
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
      // Skip the subdirectory: its paths start with `path/`, and the first possible path after them is `path0`.
      after = `${path}0`;
      const neighbour = await reader.find(after);
      if (neighbour !== undefined) yield neighbour;
      break;
    }
  }
}
