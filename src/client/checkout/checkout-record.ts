// Records by path and content what Cairn has put into a directory, so that a checkout can detect local changes. An
// entry is known if an earlier checkout wrote it (recorded in the user's cache directory), or if the last `cairn sync`
// that succeeded stored it and the server still has that whole tree. If the cache is lost, every entry that differs from
// the tree counts as a local change.

import { type BlobHash, type Digest, hashesEqual, hashHex } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { isDenied } from '../blobs/negotiate.js';
import { treeSource } from '../blobs/tree-source.js';
import type { DirectoryClient } from '../directory-client.js';
import { canBeBase } from '../local/remembered-bases.js';
import type { TreeFile } from '../local/rename-finder.js';
import { keptEntries } from '../sync/kept-entries.js';
import {
  checkoutRecordPath,
  StatCache,
  type StatCacheEntry,
  statCachePath,
  writeStatCache,
} from '../sync/stat-cache.js';
import type { TrustedFiles } from './trusted-files.js';

export interface CheckoutRecordDeps {
  readonly client: DirectoryClient;
  readonly signal: AbortSignal;
  /** The real path of the directory. */
  readonly directory: string;
  readonly tree: BlobHash;
  /** The folder of the tree that has the items; by default all of it. */
  readonly folder?: string;
  items(): AsyncIterable<TreeItem>;
  readonly onWarning: (message: string) => void;
}

/** A string that identifies the content of a file or link. */
export function contentOf(item: TreeItem): string {
  if (item.kind === 'file') return `file ${hashHex(item.digest.hash)}`;
  return item.kind === 'symlink' ? `link ${item.target}` : 'directory';
}

/** Separates the tree's entries from those of earlier trees. */
const endOfTree: StatCacheEntry = { item: { kind: 'directory', path: '' }, stats: undefined, isReliable: false };

export class CheckoutRecord {
  readonly #file: string;
  /** What the last checkout has recorded. */
  readonly before: StatCache | undefined;
  #earlier: readonly StatCacheEntry[] = [];
  #known: Promise<ReadonlySet<string>> | undefined;
  #paths: Promise<ReadonlySet<string>> | undefined;
  #tree: readonly StatCacheEntry[] = [];
  #repeated: ReadonlySet<number> | undefined;
  #hasBegun = false;
  #hasWarned = false;

  constructor(private readonly deps: CheckoutRecordDeps) {
    this.#file = checkoutRecordPath(deps.directory);
    this.before = StatCache.read(this.#file, deps.directory);
  }

  async has(path: string, content: string): Promise<boolean> {
    this.#known ??= this.#read();
    return (await this.#known).has(`${path}\0${content}`);
  }

  /** Whether Cairn has put anything at or below the path. */
  async hasPath(path: string): Promise<boolean> {
    this.#known ??= this.#read();
    this.#paths ??= this.#known.then(pathsAndAncestors);
    return (await this.#paths).has(path);
  }

  /** The entries that the last checkout was to write, if it was one of this folder of this tree. */
  itemsOfLast(tree: BlobHash, folder: string): readonly TreeItem[] | undefined {
    if (!this.#wasLast(tree, folder)) return undefined;
    const items = itemsOf(this.before);
    const end = items.findIndex(({ path }) => path === endOfTree.item.path);
    return end < 0 ? items : items.slice(0, end);
  }

  #wasLast(tree: BlobHash, folder = ''): boolean {
    const last = this.before?.storedTree;
    return last !== undefined && hashesEqual(last, tree) && this.before?.storedFolder === folder;
  }

  /** Call before the first change. Records the tree up front, because an interrupted checkout has written some of it. */
  async begin(): Promise<void> {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    const tree = await Array.fromAsync(this.deps.items(), (item) => ({ item, stats: undefined, isReliable: false }));
    this.#tree = tree;
    const now = new Set(this.before && tree.map(({ item }) => keyOf(item)));
    this.#earlier = entriesOf(this.before).filter(
      ({ item }) => item.path !== endOfTree.item.path && !now.has(keyOf(item)),
    );
    this.#write(tree, this.#earlier);
  }

  /** The large files of earlier checkouts and of the last sync whose paths the tree lacks. Call after `begin`. */
  removedFiles(): TreeFile[] {
    const { directory } = this.deps;
    const removed = new Map<string, TreeFile>();
    for (const memory of [StatCache.read(statCachePath(directory), directory), this.before]) {
      for (let i = 0; memory !== undefined && i < memory.count; i++) {
        const item = canBeBase(memory.sizeOf(i)) ? memory.entry(i).item : undefined;
        if (item?.kind === 'file') removed.set(item.path, item);
      }
    }
    if (removed.size > 0) for (const { item } of this.#tree) removed.delete(item.path);
    return [...removed.values()];
  }

  /** Whether several files of the tree may have this content. Call after `begin`. */
  readonly isRepeated = (digest: Digest): boolean => {
    if (this.#repeated === undefined) {
      const all = Float64Array.from(this.#tree, ({ item }) =>
        item.kind === 'file' ? shortHash(item.digest) : 0,
      ).sort();
      this.#repeated = new Set(all.filter((each, i) => each === all[i + 1]));
    }
    return this.#repeated.has(shortHash(digest));
  };

  /**
   * Call when the checkout has finished. Drops the earlier records, except at and below the paths in `kept`. If the
   * checkout has visited only some paths, the other files keep their recorded attributes.
   */
  async finish(
    kept: ReadonlySet<string>,
    trusted?: Pick<TrustedFiles, 'hasNew' | 'statsOf'>,
    visited?: ReadonlySet<string>,
  ): Promise<void> {
    if (!this.#hasBegun && !trusted?.hasNew && this.#wasLast(this.deps.tree, this.deps.folder)) return;
    const unvisited =
      visited && entriesOf(this.before).filter(({ item, isReliable }) => isReliable && !visited.has(item.path));
    const earlierStats = unvisited && new Map(unvisited.map(({ item, stats }) => [keyOf(item), stats]));
    await this.begin();
    const rest = this.#earlier.filter(({ item }) => isAtOrBelow(item.path, kept));
    const tree = this.#tree.map(({ item }, index) => {
      const stats =
        item.kind === 'file' ? (trusted?.statsOf(index, item) ?? earlierStats?.get(keyOf(item))) : undefined;
      return { item, stats, isReliable: stats !== undefined };
    });
    this.#write(tree, rest);
  }

  async #read(): Promise<ReadonlySet<string>> {
    return new Set([...itemsOf(this.before), ...(await this.#synced())].map(keyOf));
  }

  async #synced(): Promise<readonly TreeItem[]> {
    const { client, signal, directory } = this.deps;
    const memory = StatCache.read(statCachePath(directory), directory);
    if (memory?.storedTree === undefined) return [];
    try {
      // A check of the whole tree would cost far more than the folder.
      if (memory.storedFolder !== '')
        return await keptEntries(client, memory.storedTree, [''], { signal, asParts: true, into: memory.storedFolder });
      if (!(await client.checkTree(memory.storedTree, { signal, asParts: true })).complete) return [];
      if (memory.tree !== undefined) return itemsOf(memory);
      // A later sync has failed, so the cache also has files that no version has.
      const items: TreeItem[] = [];
      const reader = await TreeReader.open(treeSource(client, signal), memory.storedTree);
      for await (const item of reader.items()) items.push(item);
      return items;
    } catch (error) {
      if (['not_found', 'invalid_argument', 'unimplemented'].includes(errorCode(error)) || isDenied(error)) return [];
      throw error;
    }
  }

  #write(own: readonly StatCacheEntry[], earlier: readonly StatCacheEntry[]): void {
    const { directory, tree, folder } = this.deps;
    const entries = earlier.length === 0 ? own : [...own, endOfTree, ...earlier];
    try {
      writeStatCache(this.#file, {
        directory,
        tree: folder ? undefined : tree,
        storedTree: tree,
        storedFolder: folder,
        entries,
      });
    } catch (error) {
      if (this.#hasWarned) return;
      this.#hasWarned = true;
      this.deps.onWarning(`cannot record the files written here, so the next checkout may need --force: ${error}`);
    }
  }
}

/** The first 48 bits. */
function shortHash({ hash }: Digest): number {
  let bits = 0;
  for (let i = 0; i < 6; i++) bits = 256 * bits + hash[i]!;
  return bits;
}

function keyOf(item: TreeItem): string {
  return `${item.path}\0${contentOf(item)}`;
}

function pathsAndAncestors(keys: Iterable<string>): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const key of keys) {
    for (let end = key.indexOf('\0'); end > 0; end = key.lastIndexOf('/', end - 1)) paths.add(key.slice(0, end));
  }
  return paths;
}

function entriesOf(memory: StatCache | undefined): readonly StatCacheEntry[] {
  return Array.from({ length: memory?.count ?? 0 }, (_, i) => memory!.entry(i));
}

export function itemsOf(memory: StatCache | undefined): readonly TreeItem[] {
  return entriesOf(memory).map(({ item }) => item);
}

export function isAtOrBelow(path: string, tops: ReadonlySet<string>): boolean {
  for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
    if (tops.has(path.slice(0, end))) return true;
  return false;
}
