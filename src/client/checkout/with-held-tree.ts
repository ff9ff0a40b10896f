// Keeps a tree on the server while it is checked out, and turns a tree that a cache has partly evicted into a miss before
// anything is written.

import { lstatSync } from 'node:fs';
import { join } from 'node:path';
import { inBatches } from '../../base/async/in-batches.js';
import { unlessCanceled } from '../../base/async/interruptible.js';
import { digestKey, hashesEqual } from '../../base/digest.js';
import { errorReason } from '../../base/errors.js';
import { evictedTree } from '../../format/tree/evicted-tree.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { treeSource } from '../blobs/tree-source.js';
import type { DirectoryClient } from '../directory-client.js';
import { hashFile } from '../local/hash-file.js';
import type { ResolvedTree } from '../services/named-tree-client.js';
import type { Excludes } from '../sync/sync-excludes.js';
import { openValidTree, type TreeRules, type ValidTree } from './open-valid-tree.js';

/** The entries that one request looks up. */
const lookupCountMax = 16_384;

export interface HeldTreeDeps extends TreeRules {
  readonly client: DirectoryClient;
  readonly signal: AbortSignal;
  readonly directory: string;
  /** Empty for the whole tree. */
  readonly folder: string;
  readonly excludes: Excludes | undefined;
}

/** Calls `read` with the validated tree. Throws `not_found` if a cache has evicted content that the directory needs. */
export async function withHeldTree<T>(
  deps: HeldTreeDeps,
  source: ResolvedTree,
  read: (reader: ValidTree) => Promise<T>,
): Promise<T> {
  const { client, signal, folder } = deps;
  const { tree, name } = source;
  const hold = client.readHold({ kind: 'tree', hash: tree });
  try {
    const holding = hold.begin();
    // A tier cannot tell while its upstream is away, and may still have the tree.
    const isEvictable = name === undefined && client.isCache({ signal }).catch(() => false);
    const reader = await openValidTree(treeSource(client, signal), source, folder, deps).catch(
      async (error: unknown) => {
        throw errorReason(error) === 'content_lost' && (await isEvictable) ? evictedTree(tree, error) : error;
      },
    );
    await unlessCanceled(holding, signal);
    if ((await isEvictable) && (await lacksContent(deps, reader))) throw evictedTree(tree);
    return await read(reader);
  } finally {
    await hold.end();
  }
}

/** Whether a file is neither on the server nor in the directory. A cache leases the blobs that it finds. */
async function lacksContent(
  { client, signal, directory, excludes }: HeldTreeDeps,
  reader: ValidTree,
): Promise<boolean> {
  for await (const items of inBatches(reader.items(), lookupCountMax)) {
    const files = items.filter((item) => item.kind === 'file').filter(({ path }) => !excludes?.isExcluded(path, false));
    const digests = files.map(({ digest }) => digest);
    // A lookup needs a quorum, and the downloads may succeed without one.
    const missing = new Set((await client.missing(digests, { asParts: true, signal }).catch(() => [])).map(digestKey));
    if (missing.size === 0) continue;
    for (const file of files) {
      if (missing.has(digestKey(file.digest)) && !(await hasFile(directory, file, signal))) return true;
    }
  }
  return false;
}

async function hasFile(directory: string, { path, digest }: FileItem, signal: AbortSignal): Promise<boolean> {
  const absolute = join(directory, path);
  try {
    const stats = lstatSync(absolute);
    return (
      stats.isFile() && stats.size === digest.size && hashesEqual((await hashFile(absolute, signal)).hash, digest.hash)
    );
  } catch (error) {
    if (signal.aborted) throw error;
    return false;
  }
}
