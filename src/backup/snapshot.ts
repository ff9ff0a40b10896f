// A backup is a tree in a store of its own: the metadata as it was at one moment, and all blobs that there were. So equal parts of
// several backups are stored once, a backup keeps its blobs like any tree with a name, and everything that reads trees reads backups.
// docs/FORMATS.md, "Backups", has the names in it.

import type { BlobStore } from '../base/blob-store.js';
import { type Digest, hashHex } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { nodesOf } from '../format/tree/node-source.js';
import type { FileItem } from '../format/tree/tree-item.js';
import { TreeReader } from '../format/tree/tree-reader.js';
import { allRows } from '../meta/all-rows.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import type { NamedTree } from '../names/tree/tree-name-rows.js';
import type { StoreView } from '../store/gc/data-kind.js';
import { MomentRows } from './snapshot-rows.js';

export interface About {
  readonly version: 1;
  /** The name of the cluster that it is a backup of. */
  readonly cluster: string;
  /** Milliseconds since the Unix epoch. */
  readonly taken: number;
}

/** The folders of a backup, in order of their names: blobs that are kept for their own sake, pages of rows, and parts. */
const folders = { kept: 'blobs', metadata: 'metadata', notes: 'notes', parts: 'parts' } as const;
const aboutPath = 'about';

export function encodeAbout(about: About): Uint8Array {
  return encodeJsonRow(about);
}

export const itemOf = {
  about: (digest: Digest) => file(aboutPath, digest),
  kept: (digest: Digest) => file(`${folders.kept}/${hashHex(digest.hash)}`, digest),
  page: (folder: 'metadata' | 'notes', digest: Digest, index: number) =>
    file(`${folders[folder]}/${String(index).padStart(10, '0')}`, digest),
  part: (digest: Digest) => file(`${folders.parts}/${hashHex(digest.hash)}`, digest),
};

function file(path: string, digest: Digest): FileItem {
  return { kind: 'file', path, digest, executable: false, readonly: false };
}

export class BackupSnapshot {
  readonly #tree: TreeReader;
  /** The metadata. */
  readonly rows: MomentRows;
  /** What was noted beside the blobs. */
  readonly notes: MomentRows;

  private constructor(tree: TreeReader, rows: MomentRows, notes: MomentRows) {
    this.#tree = tree;
    this.rows = rows;
    this.notes = notes;
  }

  /** Throws `failed_precondition` for a tree that is no backup, or one of a later release. */
  static async open(store: Pick<BlobStore, 'open'>, { name, version, tree }: NamedTree): Promise<BackupSnapshot> {
    const read = nodesOf(store);
    const reader = await TreeReader.open(read, tree);
    const about = await reader.find(aboutPath);
    const bytes = about?.kind === 'file' ? await read(about.digest.hash) : undefined;
    const format = bytes && (decodeJsonRow(bytes) as Partial<About>).version;
    if (format !== 1) {
      const what = format === undefined ? 'no backup' : 'written by a newer release';
      throw new CairnError('failed_precondition', `${name}@${version} is ${what}`);
    }
    const rowsIn = async (folder: 'metadata' | 'notes') => {
      const pages: Digest[] = [];
      for await (const page of digestsIn(reader, folder)) pages.push(page);
      return new MomentRows(store, pages);
    };
    return new BackupSnapshot(reader, await rowsIn('metadata'), await rowsIn('notes'));
  }

  get view(): StoreView {
    return { kv: this.rows, keyRecords: () => allRows(this.notes), standaloneBlobs: () => this.blobs('kept') };
  }

  blobs(folder: 'kept' | 'parts'): AsyncGenerator<Digest> {
    return digestsIn(this.#tree, folder);
  }
}

async function* digestsIn(tree: TreeReader, folder: keyof typeof folders): AsyncGenerator<Digest> {
  for await (const item of tree.items({ path: folders[folder] })) if (item.kind === 'file') yield item.digest;
}

/** All blobs of a store, in order of their hashes. */
export async function* allBlobs(store: Pick<BlobStore, 'list'>): AsyncGenerator<Digest> {
  const limit = limits.listPageCountMax;
  let page = await store.list({ limit });
  yield* page;
  while (page.length === limit) {
    page = await store.list({ limit, after: page.at(-1)!.hash });
    yield* page;
  }
}
