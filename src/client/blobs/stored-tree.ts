// A directory tree on a server, to look into and to read files from. Every node and every whole file is checked against its digest.

import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { diffTrees, type TreeChange } from '../../format/tree/diff-trees.js';
import { findPlace, type TreePlace } from '../../format/tree/find-place.js';
import { listDirectoryItems } from '../../format/tree/list-directory.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { type ItemsOptions, TreeReader } from '../../format/tree/tree-reader.js';
import type { ReadOptions } from '../transport/read-options.js';
import { type NodeReads, treeSource } from './tree-source.js';

interface TreeReads extends NodeReads {
  get(digest: Digest, options: ReadOptions): AsyncGenerator<Uint8Array>;
}

export class StoredTree {
  /** The hash of the tree's root, which names the tree. */
  readonly hash: BlobHash;
  readonly #client: TreeReads;
  readonly #reader: TreeReader;

  private constructor(client: TreeReads, hash: BlobHash, reader: TreeReader) {
    this.#client = client;
    this.hash = hash;
    this.#reader = reader;
  }

  /** `not_found` if there is no such blob, `invalid_argument` if it is not a tree. The signal ends all reading of its nodes. */
  static async open(client: TreeReads, hash: BlobHash, signal?: AbortSignal): Promise<StoredTree> {
    return new StoredTree(client, hash, await TreeReader.open(treeSource(client, signal), hash));
  }

  /** Files, links and empty directories. */
  get itemCount(): number {
    return this.#reader.itemCount;
  }

  /** Sum of the sizes of all files. */
  get fileBytes(): number {
    return this.#reader.fileBytes;
  }

  /** What the tree holds, in order of path: all of it, or what lies at `path` and below. */
  items(options?: ItemsOptions): AsyncGenerator<TreeItem> {
    return this.#reader.items(options);
  }

  /** What lies right inside a directory, by name. A directory among it has its own path alone. */
  directory(path = ''): AsyncGenerator<TreeItem> {
    return listDirectoryItems(this.#reader, path);
  }

  /** The file or the directory that a path leads to; links are followed. Undefined if there is nothing. */
  find(path: string): Promise<TreePlace | undefined> {
    return findPlace(this.#reader, path.split('/'));
  }

  /** How this tree differs from an earlier one, in order of path. What both share is not read. */
  changesSince(earlier: BlobHash, { signal }: Pick<ReadOptions, 'signal'> = {}): AsyncGenerator<TreeChange> {
    return diffTrees(treeSource(this.#client, signal), earlier, this.hash);
  }

  /**
   * The bytes of the file at a path; links on the way are followed. Throws `not_found` if there is
   * none, `failed_precondition` for a directory, and otherwise fails as the client's `get` does.
   */
  async *read(path: string, options: ReadOptions = {}): AsyncGenerator<Uint8Array> {
    const place = await this.find(path);
    if (place === undefined) throw new CairnError('not_found', `there is no ${JSON.stringify(path)} in the tree`);
    if (place.kind !== 'file') throw new CairnError('failed_precondition', `${JSON.stringify(path)} is a directory`);
    yield* this.#client.get(place.digest, options);
  }
}
