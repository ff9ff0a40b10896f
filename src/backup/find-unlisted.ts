// Finds the snapshots that an earlier release has added to a repository after its list was written, by searching the
// blobs for their roots. It reads only the small blobs that no listed snapshot has.

import type { BlobHash } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { nodesOf } from '../format/tree/node-source.js';
import { treeBlobs } from '../format/tree/tree-blobs.js';
import { TreeReader } from '../format/tree/tree-reader.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import { HashSet } from '../store/gc/hash-set.js';
import { allBlobs, orMissing, readAbout } from './snapshot.js';

type Found = Pick<NamedTree, 'tree' | 'storedAt' | 'itemCount' | 'fileBytes'>;

/** Returns those of `cluster` that are newer than all `listed` ones, oldest first. */
export async function findUnlisted(
  store: Pick<BlobStore, 'open' | 'list'>,
  listed: readonly NamedTree[],
  cluster: string,
): Promise<Found[]> {
  const read = orMissing(nodesOf(store));
  /** The blobs below a root. They include its first branch, and any tree of the server that resembles a snapshot. */
  const inner = new HashSet();
  const entered = new HashSet();
  const enters = (node: BlobHash) => {
    inner.add(node);
    if (entered.has(node)) return false;
    entered.add(node);
    return true;
  };
  const addInner = async (root: BlobHash) => {
    for await (const { files } of treeBlobs(read, root, enters)) for (const { hash } of files) inner.add(hash);
  };
  for (const { tree } of listed) await addInner(tree).catch(ignoreOtherBlob);

  const newest = listed.reduce((time, { storedAt }) => Math.max(time, storedAt), 0);
  const found: Found[] = [];
  const examine = async (tree: BlobHash) => {
    const reader = await TreeReader.open(read, tree);
    const about = await readAbout(read, reader);
    if (about?.version !== 1) return;
    await addInner(tree);
    const { itemCount, fileBytes } = reader;
    if (about.cluster === cluster && about.taken > newest)
      found.push({ tree, storedAt: about.taken, itemCount, fileBytes });
  };
  for await (const { hash, size } of allBlobs(store)) {
    if (size <= protocolLimits.treeNodeBytesMax && !inner.has(hash))
      await examine(hash.slice() as BlobHash).catch(ignoreOtherBlob);
  }
  return found.filter(({ tree }) => !inner.has(tree)).sort((a, b) => a.storedAt - b.storedAt);
}

/** Rethrows the error unless it means that the blob is not the root of a readable snapshot. */
function ignoreOtherBlob(error: unknown): void {
  if (!['invalid_argument', 'not_found', 'corrupt'].includes(errorCode(error))) throw error;
}
