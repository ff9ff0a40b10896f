// Chooses the base against which a sync uploads a changed file: the file at the same path in an earlier tree, or else
// the file that it was probably renamed or copied from. Nothing is requested before the first large file has changed or
// is missing.

import { type BlobHash, type Digest, hashOfHex } from '../../base/digest.js';
import { type FolderReader, folderReader } from '../../format/tree/folder-reader.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import { orFallBack } from '../delta/fall-back.js';
import type { DirectoryClient } from '../directory-client.js';
import { canBeBase, rememberedBase } from '../local/remembered-bases.js';
import { RenameFinder, type TreeFile } from '../local/rename-finder.js';
import type { BaseInput } from '../transport/delta-calls.js';
import { findBase } from './directory-base.js';
import { isGone } from './kept-entries.js';
import { canHaveRelative, RelativeFinder } from './relative-finder.js';

/** Sync lists the earlier tree to find the base of a new path only if the file has this many bytes for each of its entries. */
const searchBytesPerEntry = 512;

export interface SyncBasesDeps {
  readonly client: DirectoryClient;
  readonly signal: AbortSignal;
  /** The real path of the directory. */
  readonly directory: string;
  /** The tree that the user named as the base. */
  readonly like?: BlobHash | undefined;
  /** The name that the new tree will get. */
  readonly name?: string | undefined;
  /** The folder of the name that the directory replaces. The earlier trees have the directory there too. */
  readonly into?: string | undefined;
  /** The tree of this directory's previous sync. */
  readonly last?: BlobHash | undefined;
}

interface EarlierTree {
  readonly folder: FolderReader;
  readonly itemCount: number;
}

interface Finders {
  readonly renames: RenameFinder;
  readonly relatives: RelativeFinder;
}

export class SyncBases {
  #earlier: Promise<EarlierTree | undefined> | undefined;
  #finders: Promise<Finders | undefined> | undefined;

  constructor(private readonly deps: SyncBasesDeps) {}

  /** Throws only `canceled`. */
  async find(file: TreeFile): Promise<BaseInput | undefined> {
    const { directory, signal } = this.deps;
    const before = await this.findAt(file.path);
    if (before !== undefined) return before;
    const tree = await this.#earlier;
    // Listing a large tree could cost more than uploading the file.
    if (tree !== undefined && file.digest.size >= tree.itemCount * searchBytesPerEntry) {
      this.#finders ??= orFallBack(this.#list(tree.folder), signal);
    }
    const finders = await this.#finders;
    const removed = finders?.renames.find(file);
    const remembered = removed === undefined ? rememberedBase(`${directory}/${file.path}`) : undefined;
    if (finders === undefined || remembered !== undefined) return remembered;
    const relative = await orFallBack(finders.relatives.find(file, removed, signal), signal);
    return (relative ?? removed ?? finders.renames.findUnsplit(file))?.digest;
  }

  /** Returns the file at this path in the earlier tree. Throws only `canceled`. */
  async findAt(path: string): Promise<Digest | undefined> {
    this.#earlier ??= this.#openEarlier();
    const tree = await this.#earlier;
    const before = tree && (await orFallBack(tree.folder.find(path), this.deps.signal));
    return before?.kind === 'file' ? before.digest : undefined;
  }

  /** Opens the first of the candidate trees that the server has. */
  async #openEarlier(): Promise<EarlierTree | undefined> {
    const { client, signal, directory, like, name, into = '', last } = this.deps;
    const candidates = [
      async () => like,
      async () => (name === undefined ? undefined : (await (await client.namedTrees()).find(name, { signal })).tree),
      async () => last,
      async () => hashOfHex(findBase(directory)?.tree ?? ''),
    ];
    for (const candidate of candidates) {
      const root = await orFallBack(candidate(), signal);
      const tree = root && (await orFallBack(TreeReader.open(treeSource(client, signal), root), signal));
      if (tree !== undefined) return { folder: folderReader(tree, into), itemCount: tree.itemCount };
    }
    return undefined;
  }

  async #list(tree: FolderReader): Promise<Finders> {
    const { directory } = this.deps;
    const removed: TreeFile[] = [];
    const remaining: TreeFile[] = [];
    for await (const item of tree.items()) {
      if (item.kind !== 'file' || !canBeBase(item.digest.size)) continue;
      if (isGone(`${directory}/${item.path}`)) removed.push(item);
      else if (canHaveRelative(item.digest.size)) remaining.push(item);
    }
    return { renames: new RenameFinder(removed), relatives: new RelativeFinder(directory, remaining) };
  }
}
