// Identifies the content of one folder of a tree, so that a writer can state what it expects to replace.

import type { BlobHash } from '../../base/digest.js';
import type { TreeItem } from './tree-item.js';

/**
 * The root of the tree that has only these entries, which are those at and below the folder, with their whole paths. An empty folder
 * counts as an absent one, which has the digest of the empty blob.
 */
export async function folderDigest(
  items: Iterable<TreeItem> | AsyncIterable<TreeItem>,
  folder: string,
): Promise<BlobHash> {
  async function* content() {
    for await (const item of items) if (item.path !== folder || item.kind !== 'directory') yield item;
  }
  // Loaded lazily, because most syncs build no tree.
  const { buildTree } = await import('./build-tree.js');
  return (await buildTree(content(), () => {})).digest.hash;
}
