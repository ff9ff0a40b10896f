// A snapshot is a tree in the backup repository, with the metadata as of one revision and the blobs that existed then.
// Because it is an ordinary named tree, snapshots share unchanged data, each is a GC root, and any code that reads
// trees can read them. Layout: docs/reference/formats.md, "Backups".

import { type Digest, hashHex } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStore, ListOptions } from '../base/store/blob-store.js';
import { nodesOf } from '../format/tree/node-source.js';
import type { FileItem } from '../format/tree/tree-item.js';
import { TreeReader } from '../format/tree/tree-reader.js';
import { allRows } from '../meta/all-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import type { StoreView } from '../store/gc/data-kind.js';
import type { HashSet } from '../store/gc/hash-set.js';
import { SnapshotRows } from './snapshot-rows.js';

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

export class BackupSnapshot {
  private constructor(
    private readonly tree: TreeReader,
    readonly about: About,
    readonly rows: SnapshotRows,
    readonly keyRecords: SnapshotRows,
  ) {}

  /** Throws `failed_precondition` if the tree is not a snapshot, or has an unknown format version. */
  static async open(store: Pick<BlobStore, 'open'>, { name, version, tree }: NamedTree): Promise<BackupSnapshot> {
    const read = nodesOf(store);
    const reader = await TreeReader.open(read, tree);
    const item = await reader.find(aboutPath);
    const bytes = item?.kind === 'file' ? await read(item.digest.hash) : undefined;
    const about = bytes && (decodeJsonRow(bytes) as About);
    if (about?.version !== 1) {
      const what = about?.version === undefined ? 'not a backup' : 'written by a newer release';
      throw new CairnError('failed_precondition', `${name}@${version} is ${what}`);
    }
    const rowsIn = async (folder: 'metadata' | 'keyRecords') => {
      const pages: Digest[] = [];
      for await (const page of digestsIn(reader, folder)) pages.push(page);
      return new SnapshotRows(store, pages);
    };
    return new BackupSnapshot(reader, about, await rowsIn('metadata'), await rowsIn('keyRecords'));
  }

  get view(): StoreView {
    return {
      kv: this.rows,
      keyRecords: () => allRows(this.keyRecords),
      standaloneBlobs: () => this.blobs('standalone'),
    };
  }

  blobs(folder: 'standalone' | 'collectable'): AsyncGenerator<Digest> {
    return digestsIn(this.tree, folder);
  }
}

async function* digestsIn(tree: TreeReader, folder: keyof typeof folders): AsyncGenerator<Digest> {
  for await (const item of tree.items({ path: folders[folder] })) if (item.kind === 'file') yield item.digest;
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
