// The entries of the tree being built, in path order. An unchanged entry, which is the common case, is stored only as
// its index in the stat cache. A file that the server has confirmed is stored as the complement of its index in `SettledFiles`.

import { hashesEqual } from '../../base/digest.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import { comparePaths, type FileItem, type TreeItem } from '../../format/tree/tree-item.js';
import type { FileStats } from '../local/file-stats.js';
import { treeTimeOf } from '../local/file-time.js';
import { SettledFiles } from './settled-files.js';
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
  /** Its place among the entries. Undefined keeps `settle` from taking the slot. */
  position?: number | undefined;
}

type FileSlot = Slot & { readonly item: FileItem };

export interface EntrySum {
  /** Regular files in the tree, and the sum of their sizes. */
  readonly files: number;
  readonly bytes: number;
  readonly symlinks: number;
  readonly emptyDirectories: number;
}

export class SyncEntries implements Iterable<StatCacheEntry> {
  readonly #slots: (Slot | number)[] = [];
  readonly #settled = new SettledFiles();
  #hasSettledChanges = false;
  /** The positions of the files that a checkout has recorded. */
  readonly #known: number[] = [];

  constructor(
    /** The path that an entry's bytes are read from. */
    private readonly absoluteOf: (path: string) => string,
    private readonly memory: StatCache | undefined,
    /** Whether the tree will have the times of files. */
    private readonly hasTimes: boolean,
  ) {}

  /** Adds the next entry in order of path: the index of an unchanged one, or a slot. */
  add(slot: Slot | number): void {
    if (typeof slot !== 'number') slot.position = this.#slots.length;
    this.#slots.push(slot);
  }

  /** Call for the slot that was added last, if its content is known without a read. */
  markKnown(slot: Slot, entry: StatCacheEntry): void {
    this.#known.push(slot.position!);
    this.settle(Object.assign(slot, entry));
  }

  get knownCount(): number {
    return this.#known.length;
  }

  /** Call when a file's entry is final. Empties its slot. */
  settle(slot: Slot): void {
    const { item, stats, isReliable, position } = slot;
    if (item?.kind !== 'file' || stats === undefined || position === undefined) return;
    this.#hasSettledChanges ||= !this.#isRemembered(slot);
    this.#slots[position] = ~this.#settled.add(item, stats, isReliable);
    [slot.item, slot.stats, slot.position] = [undefined, undefined, undefined];
  }

  /** Merges in entries of another tree. No slot may be settled afterwards. */
  insert(items: readonly TreeItem[]): void {
    for (const item of items) this.#slots.push(this.#slotOf(item, undefined));
    const pathOf = (slot: Slot | number) => (typeof slot === 'number' ? this.#entryOf(slot).item.path : slot.path);
    this.#slots.sort((a, b) => comparePaths(pathOf(a), pathOf(b)));
  }

  /** Yields the cached files that were not read. Each gets a slot, because it may still turn out to have changed. */
  *rememberedFiles(): Generator<FileSlot> {
    for (const [position, index] of this.#slots.entries())
      if (typeof index === 'number' && index >= 0 && this.memory!.isFile(index)) yield this.#reopen(position, index);
  }

  /** Like `rememberedFiles`, for those of `markKnown`. */
  *knownFiles(): Generator<FileSlot> {
    for (const position of this.#known) yield this.#reopen(position, undefined);
  }

  #reopen(position: number, before: number | undefined): FileSlot {
    const { item, stats, isReliable } = this.#entryOf(this.#slots[position] as number);
    const slot = { ...this.#slotOf(item as FileItem, before), stats, isReliable, position };
    this.#slots[position] = slot;
    return slot;
  }

  #entryOf(index: number): StatCacheEntry {
    return index < 0 ? this.#settled.entry(~index) : this.memory!.entry(index);
  }

  /** All entries that are in the tree. */
  *[Symbol.iterator](): Generator<StatCacheEntry> {
    for (const slot of this.#slots) {
      if (typeof slot === 'number') yield this.#entryOf(slot);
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
    if (this.memory?.hasTimes !== this.hasTimes || this.#hasSettledChanges) return false;
    let count = 0;
    for (const slot of this.#slots) {
      if (typeof slot !== 'number') {
        if (slot.item === undefined) continue;
        if (!this.#isRemembered(slot)) return false;
      }
      count++;
    }
    return count === this.memory.count;
  }

  #isRemembered(slot: Slot): boolean {
    if (slot.before === undefined) return false;
    const { item, stats } = this.memory!.entry(slot.before);
    return isSameItem(slot.item!, item) && (!this.hasTimes || slot.stats?.mtime === stats?.mtime);
  }

  sum(): EntrySum {
    let [files, bytes, symlinks, emptyDirectories] = [0, 0, 0, 0];
    for (const slot of this.#slots) {
      const isRemembered = typeof slot === 'number';
      if (!isRemembered && slot.item === undefined) continue;
      if (isRemembered && slot < 0) {
        files++;
        bytes += this.#settled.sizeOf(~slot);
      } else if (isRemembered ? this.memory!.isFile(slot) : slot.item!.kind === 'file') {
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
