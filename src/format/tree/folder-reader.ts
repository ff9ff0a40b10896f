// One folder of a tree, read as if it were a tree of its own. Only the nodes of that folder and those above it are read.

import { checkItem, type TreeItem } from './tree-item.js';
import type { TreeReader } from './tree-reader.js';

export interface FolderReader {
  /** Yields the entries below the folder, with paths that are relative to it. A link may lead out of the folder. */
  items(only?: { readonly path: string }): AsyncGenerator<TreeItem>;
  /** `path` is relative to the folder, and so is the result's. */
  find(path: string): Promise<TreeItem | undefined>;
}

/** An empty `folder` stands for the whole tree. A folder that the tree lacks has no entries. */
export function folderReader(reader: TreeReader, folder: string): FolderReader {
  if (folder === '') return reader;
  const relative = (item: TreeItem): TreeItem => ({ ...item, path: item.path.slice(folder.length + 1) });
  return {
    async *items(only) {
      const path = only?.path ? `${folder}/${only.path}` : folder;
      for await (const item of reader.items({ path })) if (item.path !== folder) yield relative(item);
    },
    async find(path) {
      const item = await reader.find(`${folder}/${path}`);
      return item && relative(item);
    },
  };
}

/** Puts an entry of a folder at its place in a tree. */
export function inFolder<Item extends TreeItem>(folder: string, item: Item): Item {
  return folder === '' ? item : { ...item, path: `${folder}/${item.path}` };
}

/** Takes a valid entry of a tree, with its path in a folder. */
export function leadsOutside(item: TreeItem): boolean {
  try {
    if (item.kind === 'symlink') checkItem(item);
    return false;
  } catch {
    return true;
  }
}
