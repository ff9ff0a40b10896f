// A snapshot is a tree in the backup repository, with the metadata as of one revision and the blobs that existed then.
// Because it is an ordinary named tree, snapshots share unchanged data, each is a GC root, and any code that reads
// trees can read them. Layout: docs/reference/formats.md, "Backups".

import { type Digest, formatHash, hashHex, toHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStore, ListOptions } from '../base/store/blob-store.js';
import { type NodeSource, nodesOf } from '../format/tree/node-source.js';
import type { FileItem } from '../format/tree/tree-item.js';
import type { TreePart } from '../format/tree/tree-node.js';
import { TreeReader } from '../format/tree/tree-reader.js';
import { allRows } from '../meta/all-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { keyText } from '../meta/keys.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import type { StoreView } from '../store/gc/data-kind.js';
import type { HashSet } from '../store/gc/hash-set.js';
import { type LostRows, SnapshotRows } from './snapshot-rows.js';

export interface About {
  readonly version: 1;
  /** The name of the source cluster. */
  readonly cluster: string;
  /** Milliseconds since the Unix epoch. */
  readonly taken: number;
  /** In the order of `fingerprintsOf`. Absent if the snapshot lacks something that the server listed or referenced. */
  readonly fingerprints?: readonly string[] | undefined;
  /** The server's `ChangeToken` from before the listings were read. Meaningless without `fingerprints`. */
  readonly changeToken?: string | undefined;
}

/** A snapshot's folders, in sorted order: standalone blobs, metadata pages, key record pages, collectable blobs. */
const folders = { standalone: 'blobs', metadata: 'metadata', keyRecords: 'notes', collectable: 'parts' } as const;
const aboutPath = 'about';

export function encodeAbout(about: About): Uint8Array {
  return encodeJsonRow(about);
}

export const itemOf = {
  about: (digest: Digest) => file(aboutPath, digest),
  standalone: (digest: Digest) => file(`${folders.standalone}/${hashHex(digest.hash)}`, digest),
  page: (folder: 'metadata' | 'keyRecords', digest: Digest, index: number) =>
    file(`${folders[folder]}/${String(index).padStart(10, '0')}`, digest),
  collectable: (digest: Digest) => file(`${folders.collectable}/${hashHex(digest.hash)}`, digest),
};

function file(path: string, digest: Digest): FileItem {
  return { kind: 'file', path, digest, executable: false, readonly: false };
}

/** Takes each loss in a snapshot's own structure, once. */
type OnLoss = (error: CairnError) => void;

type SnapshotStore = Pick<BlobStore, 'open' | 'list'>;

/** In place of the items that a damaged node had. */
const gap = Symbol('gap');

export class BackupSnapshot {
  private constructor(
    private readonly store: SnapshotStore,
    private readonly itemsIn: (folder: keyof typeof folders) => AsyncGenerator<FileItem | typeof gap>,
    private readonly hasLostNode: () => boolean,
    /** Undefined only with `onLoss`. */
    readonly about: About | undefined,
    readonly rows: SnapshotRows,
    readonly keyRecords: SnapshotRows,
  ) {}

  /**
   * Throws `failed_precondition` if the tree is not a snapshot, or has an unknown format version, and `corrupt` if its
   * root is lost. Any other lost node or page is `corrupt` too, unless `onLoss` takes it: the snapshot then has the rest.
   */
  static async open(
    store: SnapshotStore,
    { name, version, tree }: Pick<NamedTree, 'name' | 'version' | 'tree'>,
    onLoss?: OnLoss,
  ): Promise<BackupSnapshot> {
    const read = onLoss === undefined ? nodesOf(store) : orMissing(nodesOf(store));
    const reported = new Set<string>();
    const lose = (message: string) => {
      if (onLoss === undefined) throw new CairnError('corrupt', message);
      if (!reported.has(message)) onLoss(new CairnError('corrupt', message));
      reported.add(message);
    };
    const reader = await TreeReader.open(read, tree).catch((cause: unknown) => {
      if (errorCode(cause) !== 'not_found') throw cause;
      const lost = `its root ${formatHash(tree)} is missing or damaged`;
      throw new CairnError('corrupt', `backup ${version} is lost, because ${lost}`, { cause });
    });
    const about = await readAbout(read, reader).catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      lose(`the description of backup ${version} is damaged: ${(error as Error).message}`);
      return null;
    });
    if (about !== null && about?.version !== 1) {
      const what = about?.version === undefined ? 'not a backup' : 'written by a newer release';
      throw new CairnError('failed_precondition', `${name}@${version} is ${what}`);
    }
    let hasLostNode = false;
    async function* itemsIn(folder: keyof typeof folders) {
      let hasGap = false;
      const onMissing = ({ node, itemCount, firstPath }: TreePart) => {
        lose(
          `the node ${formatHash(node.hash)} of backup ${version} is missing or damaged, and listed ${itemCount} entries from ${firstPath} on: ` +
            'a restore leaves out those of its blobs that no name or cache key needs. Restore them by their digests, or select another backup with --at',
        );
        hasGap = hasLostNode = true;
      };
      const path = folders[folder];
      for await (const item of reader.items({ path, after: `${path}/`, onMissing })) {
        if (hasGap) yield gap;
        hasGap = false;
        if (item.kind === 'file') yield item;
      }
      if (hasGap) yield gap;
    }
    const rowsIn = async (folder: 'metadata' | 'keyRecords', what: string) => {
      const pages: (Digest | undefined)[] = [];
      for await (const item of itemsIn(folder)) {
        // A gap before the first page had only items of other folders.
        if (item !== gap && Number(nameOf(item)) === 0) pages.length = 0;
        pages.push(item === gap ? undefined : item.digest);
      }
      const describe = (key: Uint8Array) =>
        folder === 'metadata' ? JSON.stringify(keyText(key)) : hashHex(toHash(key));
      const onLost = ({ after, before }: LostRows) => {
        const bounds = [after && ` after ${describe(after)}`, before && ` before ${describe(before)}`];
        lose(
          `backup ${version} has lost its ${what}${bounds.filter(Boolean).join(' and')}: another backup may have them`,
        );
      };
      return new SnapshotRows(store, pages, onLoss && onLost);
    };
    const rows = await rowsIn('metadata', 'metadata rows');
    return new BackupSnapshot(
      store,
      itemsIn,
      () => hasLostNode,
      about ?? undefined,
      rows,
      await rowsIn('keyRecords', 'key records'),
    );
  }

  get view(): StoreView {
    return {
      kv: this.rows,
      keyRecords: () => allRows(this.keyRecords),
      standaloneBlobs: () => this.blobs('standalone'),
    };
  }

  /** Omits those that a lost node has listed. */
  async *blobs(folder: 'standalone' | 'collectable'): AsyncGenerator<Digest> {
    for await (const item of this.itemsIn(folder)) if (item !== gap) yield item.digest;
  }

  /**
   * Call after `blobs`. If a node is lost, yields the repository's blobs that `needed` selects. Nothing tells the node's
   * other blobs from deleted content, or from the pages of snapshots, which have password hashes.
   */
  async *unlistedBlobs(needed: () => Promise<Pick<HashSet, 'has'>>): AsyncGenerator<Digest> {
    if (!this.hasLostNode()) return;
    const hashes = await needed();
    for await (const blob of allBlobs(this.store)) if (hashes.has(blob.hash)) yield blob;
  }
}

function nameOf({ path }: FileItem): string {
  return path.slice(path.indexOf('/') + 1);
}

/** Takes a damaged node for a missing one. */
export function orMissing(read: NodeSource): NodeSource {
  return (hash) =>
    read(hash).catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      return undefined;
    });
}

/** Undefined if the tree has none. Throws `corrupt` if it is lost. */
export async function readAbout(read: NodeSource, tree: TreeReader): Promise<About | undefined> {
  const item = await tree.find(aboutPath);
  if (item?.kind !== 'file') return undefined;
  const bytes = await read(item.digest.hash);
  if (bytes === undefined) throw new CairnError('corrupt', `${formatHash(item.digest.hash)} is missing or damaged`);
  return decodeJsonRow(bytes) as About;
}

/** The id of the cluster that the snapshot was taken of; undefined if that is unreadable. */
export async function clusterOf(store: Pick<BlobStore, 'open'>, { tree }: NamedTree): Promise<string | undefined> {
  const read = nodesOf(store);
  try {
    return (await readAbout(read, await TreeReader.open(read, tree)))?.cluster;
  } catch (error) {
    if (error instanceof CairnError) return undefined;
    throw error;
  }
}

/** Yields all blobs of a store, sorted by hash. */
export async function* allBlobs(
  store: Pick<BlobStore, 'list'>,
  { after, limit }: ListOptions = { limit: protocolLimits.listPageCountMax },
): AsyncGenerator<Digest> {
  let page = await store.list({ limit, after });
  yield* page;
  while (page.length === limit) {
    page = await store.list({ limit, after: page.at(-1)!.hash });
    yield* page;
  }
}

/** Yields the digests unchanged, adding each hash to `hashes`. */
export async function* addingTo(digests: AsyncIterable<Digest>, hashes: HashSet): AsyncGenerator<Digest> {
  for await (const digest of digests) {
    hashes.add(digest.hash);
    yield digest;
  }
}
