// Finds the snapshots that a repository's list lacks, because they are older than the list, or the backup could
// not write the list. It searches the small blobs that no listed snapshot has for their roots.

import type { BlobHash } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { nodesOf } from '../format/tree/node-source.js';
import { treeBlobs } from '../format/tree/tree-blobs.js';
import { TreeReader } from '../format/tree/tree-reader.js';
import { allRows } from '../meta/all-rows.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { HashSet } from '../store/gc/hash-set.js';
import { Fingerprint } from './fingerprint.js';
import { findReachable } from './reachable-set.js';
import { backupName } from './repository-rows.js';
import { type About, allBlobs, BackupSnapshot, orMissing, readAbout } from './snapshot.js';

type Found = Pick<NamedTree, 'tree' | 'storedAt' | 'itemCount' | 'fileBytes'> & Pick<About, 'cluster'>;
type Store = Pick<BlobStore, 'open' | 'list'>;

/** Returns those that were taken after the time `newest`, oldest first. By default they are newer than all `listed` ones. */
export async function findUnlisted(
  store: Store,
  kinds: DataKinds,
  listed: readonly NamedTree[],
  newest = listed.reduce((time, { storedAt }) => Math.max(time, storedAt), 0),
): Promise<Found[]> {
  const read = orMissing(nodesOf(store));
  /** The listed roots, and the blobs below any root. They include its first branch, and any tree of the server that resembles a snapshot. */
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
  for (const { tree } of listed) {
    inner.add(tree);
    await addInner(tree).catch(ignoreOtherBlob);
  }

  const found: Found[] = [];
  const examine = async (tree: BlobHash) => {
    const reader = await TreeReader.open(read, tree);
    const about = await readAbout(read, reader);
    if (about?.version !== 1) return;
    await addInner(tree);
    const { itemCount, fileBytes } = reader;
    if (about.taken > newest) found.push({ tree, storedAt: about.taken, itemCount, fileBytes, cluster: about.cluster });
  };
  for await (const { hash, size } of allBlobs(store)) {
    if (size <= protocolLimits.treeNodeBytesMax && !inner.has(hash))
      await examine(hash.slice() as BlobHash).catch(ignoreOtherBlob);
  }
  const roots: Found[] = [];
  for (const each of found)
    if (!inner.has(each.tree) && !(await isFirstPart(store, kinds, each.tree))) roots.push(each);
  return roots.sort((a, b) => a.storedAt - b.storedAt);
}

/**
 * Whether the tree ends early, as the first node that an interrupted backup has left on a level does. A damaged tree
 * counts as a snapshot, so that its blobs stay.
 */
async function isFirstPart(store: Store, kinds: DataKinds, tree: BlobHash): Promise<boolean> {
  try {
    const snapshot = await BackupSnapshot.open(store, { name: backupName, version: 0, tree });
    const [, , ofKeyRecords, ofMetadata] = snapshot.about?.fingerprints ?? [];
    for (const [rows, recorded] of [
      [snapshot.rows, ofMetadata],
      [snapshot.keyRecords, ofKeyRecords],
    ] as const) {
      const fingerprint = new Fingerprint();
      for await (const row of allRows(rows)) fingerprint.addRow(row);
      if (recorded !== undefined && fingerprint.finish() !== recorded) return true;
    }
    if ((await allRows(snapshot.rows).next()).done) return true;

    // The collectable blobs come last, in hash order.
    const standalone = new HashSet();
    for await (const { hash } of snapshot.blobs('standalone')) standalone.add(hash);
    let after: BlobHash | undefined;
    for await (const { hash } of snapshot.blobs('collectable')) after = hash;
    const present = { has: () => true };
    const named = await findReachable({ store, kv: snapshot.rows, kinds, present, onIncomplete: () => {} });
    for await (const { hash } of allBlobs(store, { after, limit: protocolLimits.listPageCountMax }))
      if (named.has(hash) && !standalone.has(hash)) return true;
  } catch (error) {
    ignoreOtherBlob(error);
  }
  return false;
}

/** Rethrows the error unless it means that the blob is not the root of a readable snapshot. */
function ignoreOtherBlob(error: unknown): void {
  if (!['invalid_argument', 'not_found', 'corrupt'].includes(errorCode(error))) throw error;
}
