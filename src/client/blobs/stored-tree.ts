// Read access to a directory tree on a server. Tree nodes and whole files are verified against their digests.

import type { Bytes } from '../../base/bytes.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError, rethrowAsLost } from '../../base/errors.js';
import type { HeldContent } from '../../base/held-content.js';
import { diffTrees, type TreeChange } from '../../format/tree/diff-trees.js';
import { listDirectoryItems } from '../../format/tree/list-directory.js';
import { type ResolvedPath, resolvePath } from '../../format/tree/resolve-path.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { type ItemsOptions, TreeReader } from '../../format/tree/tree-reader.js';
import { type HashInput, hashArgument } from '../arguments.js';
import type { ReadOptions } from '../transport/read-options.js';
import type { ReadHold } from './read-hold.js';
import { type NodeReads, treeSource } from './tree-source.js';

interface TreeReads extends NodeReads {
  readHold(content: HeldContent): ReadHold;
  get(digest: Digest, options: ReadOptions): AsyncGenerator<Bytes>;
}

export class StoredTree {
  /** The hash of the root node, which identifies the tree. */
  readonly hash: BlobHash;
  readonly #client: TreeReads;
  readonly #reader: TreeReader;

  private constructor(client: TreeReads, hash: BlobHash, reader: TreeReader) {
    this.#client = client;
    this.hash = hash;
    this.#reader = reader;
  }

  /** Fails like `TreeReader.open`. `signal` cancels node reads. */
  static async open(client: TreeReads, hash: BlobHash, signal?: AbortSignal, name?: string): Promise<StoredTree> {
    return new StoredTree(client, hash, await TreeReader.open(treeSource(client, signal), hash, name));
  }

  /** The number of files, symlinks and empty directories. */
  get itemCount(): number {
    return this.#reader.itemCount;
  }

  /** The total size of all files. */
  get fileBytes(): number {
    return this.#reader.fileBytes;
  }

  /** Lists entries recursively in path order: all of them, or those at and below `path`. */
  items(options?: ItemsOptions): AsyncGenerator<TreeItem> {
    return this.#reader.items(options);
  }

  /** Lists a directory's immediate children by name. A subdirectory's entry carries only its path. */
  directory(path = ''): AsyncGenerator<TreeItem> {
    return listDirectoryItems(this.#reader, path);
  }

  /** Resolves a path to a file or directory, following symlinks. Returns undefined if it does not exist. */
  find(path: string): Promise<ResolvedPath | undefined> {
    return resolvePath(this.#reader, path.split('/'));
  }

  /** Lists the differences from an earlier tree in path order. Shared subtrees are not read. */
  changesSince(earlier: HashInput, { signal }: Pick<ReadOptions, 'signal'> = {}): AsyncGenerator<TreeChange> {
    return diffTrees(treeSource(this.#client, signal), hashArgument(earlier, 'earlier'), this.hash);
  }

  /**
   * Streams the file at `path`, following symlinks. Throws `not_found` if it does not exist, `failed_precondition` if
   * it is a directory, `corrupt` if its content is lost, and otherwise fails like the client's `get`.
   */
  async *read(path: string, options: ReadOptions = {}): AsyncGenerator<Bytes> {
    const place = await this.find(path);
    if (place === undefined) throw new CairnError('not_found', `${JSON.stringify(path)} not found in the tree`);
    if (place.kind !== 'file') throw new CairnError('failed_precondition', `${JSON.stringify(path)} is a directory`);
    try {
      const { digest } = place;
      const hold = this.#client.readHold({ kind: 'blob', hash: digest.hash });
      yield* hold.during(this.#client.get(digest, options), options.length ?? digest.size);
    } catch (error) {
      rethrowAsLost(error, JSON.stringify(path));
    }
  }
}
