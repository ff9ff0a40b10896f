// The fast path of a backup when nothing has changed: the newest snapshot's tree, with a new time and backup counter.
// It applies only if neither side has lost anything, so that reporting and repairing damage stay with the full backup.

import type { Digest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { nodesOf } from '../format/tree/node-source.js';
import { replaceFiles } from '../format/tree/replace-files.js';
import { textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import { backupCountKey } from './backup-count.js';
import { BlobBatcher } from './blob-batcher.js';
import { encodePage } from './metadata-pages.js';
import type { BackupRepository } from './repository.js';
import { BackupSnapshot, encodeAbout, itemOf } from './snapshot.js';

export interface FingerprintedSource {
  readonly kv: Pick<KvStore, 'get'>;
  /** The server's `ChangeToken`, if it has one. */
  changeToken(): Promise<string | undefined>;
  /** Yields the server's `fingerprintsOf`. */
  fingerprints(): AsyncIterable<string>;
  /**
   * Yields the blobs that the server knows to be damaged, which listings omit. `vanished` are the standalone blobs of
   * the previous snapshot that were not listed, and the blobs that could not be copied. A server that does not know of
   * all damage in its cluster is queried for each.
   */
  damaged(vanished: readonly Digest[]): AsyncIterable<Digest>;
}

export interface ReuseDeps {
  readonly source: FingerprintedSource;
  readonly repository: BackupRepository;
  readonly signal: AbortSignal;
}

export type SnapshotTree = Pick<NamedTree, 'tree' | 'itemCount' | 'fileBytes'>;

/** Stores the tree of a snapshot with the time `taken`. Returns undefined if a full backup is needed. */
export async function reuseSnapshot(
  { source, repository, signal }: ReuseDeps,
  taken: number,
): Promise<SnapshotTree | undefined> {
  const { store } = repository;
  try {
    const newest = await repository.find();
    const { about, rows } = await BackupSnapshot.open(store, newest);
    if (about?.fingerprints === undefined) return undefined;
    const changeToken = await source.changeToken();
    const hasSameToken = changeToken !== undefined && changeToken === about.changeToken;
    if (!hasSameToken && !(await hasFingerprints(source, about.fingerprints))) return undefined;
    for await (const _blob of source.damaged([])) return undefined;
    if (!(await repository.isComplete(newest.tree, signal))) return undefined;

    const batcher = new BlobBatcher(store);
    const files = [itemOf.about(await batcher.add(encodeAbout({ ...about, taken, changeToken })))];
    const counter = await source.kv.get(textKey(backupCountKey));
    if (counter !== undefined) {
      const page = await rows.pageReplacing(counter);
      files.push(itemOf.page('metadata', await batcher.add(encodePage(page.rows)), page.index));
    }
    const nodes = {
      read: nodesOf(store),
      store: async (digest: Digest, bytes: Uint8Array) => void (await batcher.add(bytes, digest)),
    };
    const { node, itemCount, fileBytes } = await replaceFiles(nodes, newest.tree, files);
    await batcher.finish();
    return { tree: node.hash, itemCount, fileBytes };
  } catch (error) {
    // No snapshot, or a damaged one. The full backup reports any error that also affects it.
    if (error instanceof CairnError && error.code !== 'canceled') return undefined;
    throw error;
  }
}

async function hasFingerprints(source: FingerprintedSource, recorded: readonly string[]): Promise<boolean> {
  let count = 0;
  for await (const fingerprint of source.fingerprints()) if (fingerprint !== recorded[count++]) return false;
  return count === recorded.length;
}
