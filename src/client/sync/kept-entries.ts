// A watch and a named sync carry over entries from the previous tree while they exist but are unreadable. If they were omitted, a
// `checkout --delete` of the new tree would delete them.

import { lstatSync } from 'node:fs';
import { type BlobHash, digestKey } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { folderReader } from '../../format/tree/folder-reader.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import type { DirectoryClient } from '../directory-client.js';

/**
 * Returns the tree's entries at and below these paths, except files whose blobs the server lacks. With `into`, all paths are
 * relative to that folder, and an empty one stands for the folder's contents.
 */
export async function keptEntries(
  client: DirectoryClient,
  tree: BlobHash,
  paths: Iterable<string>,
  {
    signal,
    asParts,
    into = '',
  }: { readonly signal: AbortSignal; readonly asParts?: boolean | undefined; readonly into?: string | undefined },
): Promise<TreeItem[]> {
  const items: TreeItem[] = [];
  try {
    const reader = folderReader(await TreeReader.open(treeSource(client, signal), tree), into);
    for (const path of paths) for await (const item of reader.items({ path })) items.push(item);
  } catch (error) {
    // The tree, or one of its nodes, was deleted.
    if (errorCode(error) !== 'not_found' && errorReason(error) !== 'content_lost') throw error;
  }
  const digests = items.flatMap((item) => (item.kind === 'file' ? [item.digest] : []));
  const missing = new Set((await client.missing(digests, { signal, asParts })).map(digestKey));
  return items.filter((item) => item.kind !== 'file' || !missing.has(digestKey(item.digest)));
}

/** Whether the path no longer exists. False if it is merely unreadable. */
export function isGone(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
