// The entries of the tree being built, in path order. An unchanged entry, which is the common case, is stored only as
// its index in the stat cache.

import { hashesEqual } from '../../base/digest.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import { comparePaths, type FileItem, type TreeItem } from '../../format/tree/tree-item.js';
import type { FileStats } from '../local/file-stats.js';
import { treeTimeOf } from '../local/file-time.js';
import type { StatCache, StatCacheEntry } from './stat-cache.js';
import type { FileToRead } from './sync-reader.js';

/** An entry of the new tree. It is omitted if `item` is undefined. */
export interface Slot extends FileToRead {
  /** The path that its bytes are read from. */
  absolute: string;
  item: TreeItem | undefined;
  /** Undefined until the file has been read, or if it was modified during the read. */
  stats: FileStats | undefined;
  isReliable: boolean;
  /** Index of the cached entry with this path. */
  readonly before: number | undefined;
}

export interface EntrySum {
  /** Regular files in the tree, and the sum of their sizes. */
  readonly files: number;
  readonly bytes: number;
  readonly symlinks: number;
  readonly emptyDirectories: number;
}

export class SyncEntries implements Iterable<StatCacheEntry> {
  readonly #slots: (Slot | number)[] = [];

  constructor(
    /** The path that an entry's bytes are read from. */
    private readonly absoluteOf: (path: string) => string,
    private readonly memory: StatCache | undefined,
    /** Whether the tree will have the times of files. */
    private readonly hasTimes: boolean,
  ) {}

  /** Adds the next entry in order of path: the index of an unchanged one, or a slot. */
  add(slot: Slot | number): void {
    this.#slots.push(slot);
  }

  /** Merges in entries of another tree. */
  insert(items: readonly TreeItem[]): void {
    for (const item of items) this.#slots.push(this.#slotOf(item, undefined));
    const pathOf = (slot: Slot | number) => (typeof slot === 'number' ? this.memory!.entry(slot).item.path : slot.path);
    this.#slots.sort((a, b) => comparePaths(pathOf(a), pathOf(b)));
  }

  /** Yields the cached files that were not read. Each gets a slot, because it may still turn out to have changed. */
  *rememberedFiles(): Generator<Slot & { readonly item: FileItem }> {
    for (const [i, index] of this.#slots.entries()) {
      if (typeof index !== 'number' || !this.memory!.isFile(index)) continue;
      const { item, stats, isReliable } = this.memory!.entry(index);
      const slot = { ...this.#slotOf(item as FileItem, index), stats, isReliable };
      this.#slots[i] = slot;
      yield slot;
    }
  }

  /** All entries that are in the tree. */
  *[Symbol.iterator](): Generator<StatCacheEntry> {
    for (const slot of this.#slots) {
      if (typeof slot === 'number') yield this.memory!.entry(slot);
      else if (slot.item !== undefined) yield { item: slot.item, stats: slot.stats, isReliable: slot.isReliable };
    }
  }

  /** The entries that the tree will be built from, below `folder` unless that is empty. */
  *items(folder = ''): Generator<TreeItem> {
    let isEmpty = true;
    for (const { item, stats } of this) {
      isEmpty = false;
      yield inFolder(folder, item.kind === 'file' ? this.#dated(item, stats) : item);
    }
    if (isEmpty && folder !== '') yield { kind: 'directory', path: folder };
  }

  /** Adds or strips the modification time. A file that was read, or carried over from another tree, keeps its own. */
  #dated(item: FileItem, stats: FileStats | undefined): FileItem {
    if (this.hasTimes === (item.modifiedAt !== undefined)) return item;
    const hasTime = this.hasTimes && stats !== undefined;
    return { ...item, modifiedAt: hasTime ? treeTimeOf(this.absoluteOf(item.path), stats.mtime) : undefined };
  }

  /** Whether the tree will equal the cached one. */
  areRemembered(): boolean {
    if (this.memory?.hasTimes !== this.hasTimes) return false;
    let count = 0;
    for (const slot of this.#slots) {
      if (typeof slot !== 'number') {
        if (slot.item === undefined) continue;
        if (slot.before === undefined) return false;
        const { item, stats } = this.memory.entry(slot.before);
        if (!isSameItem(slot.item, item) || (this.hasTimes && slot.stats?.mtime !== stats?.mtime)) return false;
      }
      count++;
    }
    return count === this.memory.count;
  }

  sum(): EntrySum {
    let [files, bytes, symlinks, emptyDirectories] = [0, 0, 0, 0];
    for (const slot of this.#slots) {
      const isRemembered = typeof slot === 'number';
      if (!isRemembered && slot.item === undefined) continue;
      if (isRemembered ? this.memory!.isFile(slot) : slot.item!.kind === 'file') {
        files++;
        bytes += isRemembered ? this.memory!.sizeOf(slot) : (slot.item as FileItem).digest.size;
      } else if (isRemembered ? this.memory!.isSymlink(slot) : slot.item!.kind === 'symlink') symlinks++;
      else emptyDirectories++;
    }
    return { files, bytes, symlinks, emptyDirectories };
  }

  #slotOf<Item extends TreeItem>(item: Item, before: number | undefined): Slot & { readonly item: Item } {
    const { path } = item;
    return { path, absolute: this.absoluteOf(path), item, stats: undefined, isReliable: false, before };
  }
}

function isSameItem(a: TreeItem, b: TreeItem | undefined): boolean {
  if (a === b) return true;
  if (a.kind === 'file') {
    if (b?.kind !== 'file' || a.executable !== b.executable || a.readonly !== b.readonly) return false;
    return a.digest.size === b.digest.size && hashesEqual(a.digest.hash, b.digest.hash);
  }
  if (a.kind === 'symlink') return b?.kind === 'symlink' && a.target === b.target;
  return b?.kind === a.kind;
}
