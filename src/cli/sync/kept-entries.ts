// What a watch keeps of the tree before: entries that are still there and cannot be read for the
// moment. If they were left out, programs that make a directory the same as the tree would remove them.

import { lstatSync } from 'node:fs';
import { type BlobHash, digestKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { treeSource } from '../../client/blobs/tree-source.js';
import type { CairnClient } from '../../client/cairn-client.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';

/** The tree's entries at these paths and below them, without files whose bytes the server lacks. */
export async function keptEntries(
  client: CairnClient,
  tree: BlobHash,
  paths: Iterable<string>,
  signal: AbortSignal,
): Promise<TreeItem[]> {
  const items: TreeItem[] = [];
  try {
    const reader = await TreeReader.open(treeSource(client, signal), tree);
    for (const path of paths) for await (const item of reader.items({ path })) items.push(item);
  } catch (error) {
    // The tree, or a part of it, has been deleted.
    if (errorCode(error) !== 'not_found') throw error;
  }
  const digests = items.flatMap((item) => (item.kind === 'file' ? [item.digest] : []));
  const missing = new Set((await client.missing(digests, { signal })).map(digestKey));
  return items.filter((item) => item.kind !== 'file' || !missing.has(digestKey(item.digest)));
}

/** Whether nothing has the path any more. False if something is there that cannot be read. */
export function isGone(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
