// The stat cache: a directory's entries as of the last run, so that unchanged files need not be hashed again (like
// git's index). There is one file per directory in the user's cache directory, replaced atomically. Losing it costs
// only time. A file that is damaged, or has another version, byte order or directory, is ignored.
//
// Layout: a header (see `checksumAt`); columns of sizes, mtimes, ctimes, inodes, devices (8 bytes per entry each),
// hashes (32) and flags (1); then the directory, paths, link targets and perhaps a folder as NUL-terminated text. Native byte order.

import { readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, type Digest, hashesEqual, hashHex, hashLength, toDigest, toHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { gib } from '../../base/units.js';
import { comparePaths, type TreeItem } from '../../format/tree/tree-item.js';
import { hashBytes } from '../../lib/blake3/hasher.js';
import { cacheDirectory } from '../local/cache-directory.js';
import type { FileStats } from '../local/file-stats.js';
import { replacePrivateFile } from '../local/private-file.js';
import type { WalkedEntry } from './walk.js';

/** Largest file in which `sync` caches the state of unchanged files: about five million entries. */
const syncCacheFileBytesMax = gib;

export interface StatCacheEntry {
  readonly item: TreeItem;
  /** Undefined for a non-file, and for a file that was modified while it was read. */
  readonly stats: FileStats | undefined;
  /** Whether unchanged stats guarantee unchanged content; see reliable-times.ts. */
  readonly isReliable: boolean;
}

export interface StatCacheContents {
  /** The real path of the directory. */
  readonly directory: string;
  /** The tree formed by these entries; undefined if they do not form one. */
  readonly tree: BlobHash | undefined;
  /** Whether that tree records modification times. */
  readonly hasTimes?: boolean;
  /** Without `tree`: the tree of the last run that succeeded. */
  readonly storedTree?: BlobHash | undefined;
  /** The folder of `storedTree` that the directory was stored as. By default it was all of that tree. */
  readonly storedFolder?: string | undefined;
  /** In order of path. */
  readonly entries: Iterable<StatCacheEntry> & { readonly length: number };
}

const magic = new TextEncoder().encode('CAIRNMEM');
const version = 3;
const byteOrderMark = 0x01020304;
const headerBytes = 128;
/**
 * Header: magic (8), version (u32), byte order (u32), checksum of the rest (32), count (f64), `treeMarks` (f64), tree
 * (32).
 */
const checksumAt = 16;
const bodyAt = checksumAt + 32;
const countAt = bodyAt;
const treeAt = bodyAt + 16;

const treeMarks = { none: 0, plain: 1, withTimes: 2, earlier: 3, folder: 4 } as const;
const flags = { file: 1, symlink: 2, directory: 3, kind: 3, executable: 4, readonly: 8, reliable: 16 } as const;

/** The cache file for a directory, given its real path. */
export function statCachePath(directory: string, env: NodeJS.ProcessEnv = process.env): string {
  return join(cacheDirectory(env), 'sync', `${hashHex(hashBytes(new TextEncoder().encode(directory)))}.memory`);
}

/** The cache file, in the same format, of the files that checkouts have read or written. */
export function checkoutRecordPath(directory: string): string {
  return join(cacheDirectory(), 'checkout', basename(statCachePath(directory)));
}

/** Built lazily: most runs only compare paths sequentially. */
interface Texts {
  /** In order. */
  readonly paths: readonly string[];
  /** Link targets by entry index. */
  readonly targets: ReadonlyMap<number, string>;
}

/**
 * Entries are addressed by index and materialized on demand. Most runs find everything unchanged, and allocating
 * hundreds of thousands of objects would cost more than the comparison.
 */
export class StatCache {
  #made: Texts | undefined;
  /** The cursor of `find`: the next entry, and the offset of its path in the text. */
  #next = 0;
  #nextAt: number;

  private constructor(
    private readonly columns: Columns,
    /** The directory, paths and targets, each ended by NUL. */
    private readonly text: string,
    /** The tree formed by all entries, if any. */
    readonly tree: BlobHash | undefined,
    /** Whether that tree records modification times. */
    readonly hasTimes: boolean,
    /** The tree of the last run that succeeded. It equals `tree`, unless a later run has failed. */
    readonly storedTree: BlobHash | undefined,
    /** The folder of that tree that the directory was stored as, or empty for all of it. With a folder there is no `tree`. */
    readonly storedFolder: string,
  ) {
    this.#nextAt = text.indexOf('\0') + 1;
  }

  get #texts(): Texts {
    this.#made ??= this.#makeTexts();
    return this.#made;
  }

  #makeTexts(): Texts {
    const { count, marks } = this.columns;
    const texts = this.text.split('\0');
    const targets = new Map<number, string>();
    for (let i = 0; i < count; i++) {
      if ((marks[i]! & flags.kind) === flags.symlink) targets.set(i, texts[count + 1 + targets.size]!);
    }
    return { paths: texts.slice(1, count + 1), targets };
  }

  /** Undefined if the file is missing or unusable. */
  static read(file: string, directory: string): StatCache | undefined {
    let bytes: Uint8Array;
    try {
      if (statSync(file).size > syncCacheFileBytesMax) return undefined;
      const read = readFileSync(file);
      // The columns need an aligned start. A buffer that is not pooled has one already, and need not be copied.
      bytes = read.byteOffset === 0 ? new Uint8Array(read.buffer, 0, read.length) : new Uint8Array(read);
    } catch {
      return undefined;
    }
    if (bytes.length < headerBytes || magic.some((byte, i) => bytes[i] !== byte)) return undefined;
    const [fileVersion, byteOrder] = new Uint32Array(bytes.buffer, magic.length, 2);
    if (fileVersion !== version || byteOrder !== byteOrderMark) return undefined;
    if (!hashesEqual(hashBytes(bytes.subarray(bodyAt)), bytes.subarray(checksumAt, bodyAt))) return undefined;
    const [count, treeMark] = new Float64Array(bytes.buffer, countAt, 2);
    const columns = columnsOf(bytes, count!);
    const text = new TextDecoder().decode(bytes.subarray(columns.end));
    if (!text.startsWith(`${directory}\0`)) return undefined;
    const hasTimes = treeMark === treeMarks.withTimes;
    const storedTree = treeMark === treeMarks.none ? undefined : toHash(bytes.slice(treeAt, treeAt + 32));
    const tree = hasTimes || treeMark === treeMarks.plain ? storedTree : undefined;
    const folder = treeMark === treeMarks.folder ? text.slice(text.lastIndexOf('\0', text.length - 2) + 1, -1) : '';
    return new StatCache(columns, text, tree, hasTimes, storedTree, folder);
  }

  get count(): number {
    return this.columns.count;
  }

  /** Returns the index of a path, if cached. Call it with ascending paths: the cursor only moves forward. */
  find(path: string): number | undefined {
    while (this.#next < this.count) {
      const end = this.#nextAt + path.length;
      const isKnown = this.text.startsWith(path, this.#nextAt) && this.text.charCodeAt(end) === 0;
      const knownEnd = isKnown ? end : this.text.indexOf('\0', this.#nextAt);
      if (!isKnown && comparePaths(this.text.slice(this.#nextAt, knownEnd), path) > 0) return undefined;
      this.#nextAt = knownEnd + 1;
      this.#next++;
      if (isKnown) return this.#next - 1;
    }
    return undefined;
  }

  /** Like `find`, for paths in any order. */
  search(path: string): number | undefined {
    const { paths } = this.#texts;
    let [low, high] = [0, paths.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (comparePaths(paths[middle]!, path) < 0) low = middle + 1;
      else high = middle;
    }
    return paths[low] === path ? low : undefined;
  }

  pathOf(index: number): string {
    return this.#texts.paths[index]!;
  }

  /** Yields the indexes after the cursor. */
  *rest(): Generator<number> {
    while (this.#next < this.count) yield this.#next++;
  }

  /** Compares the type and link target. For a file, also call `isSameFile`. */
  isUnchanged(index: number, walked: WalkedEntry): boolean {
    if ((this.columns.marks[index]! & flags.kind) !== flags[walked.kind]) return false;
    return walked.kind !== 'symlink' || this.#texts.targets.get(index) === walked.target;
  }

  isSameFile(index: number, stats: FileStats): boolean {
    const { marks, sizes, mtimes, ctimes, inodes, devices } = this.columns;
    const mark = marks[index]!;
    return (
      (mark & ~flags.reliable) === markOf(stats) &&
      sizes[index] === stats.size &&
      mtimes[index] === stats.mtime &&
      ctimes[index] === stats.ctime &&
      inodes[index] === stats.inode &&
      devices[index] === stats.device
    );
  }

  /** Whether unchanged stats guarantee unchanged content. */
  isReliable(index: number): boolean {
    return (this.columns.marks[index]! & flags.reliable) !== 0;
  }

  hasDigest(index: number, { hash, size }: Digest): boolean {
    const { hashes, sizes } = this.columns;
    return sizes[index] === size && hashesEqual(hashes.subarray(hashLength * index, hashLength * (index + 1)), hash);
  }

  isFile(index: number): boolean {
    return (this.columns.marks[index]! & flags.kind) === flags.file;
  }

  isSymlink(index: number): boolean {
    return (this.columns.marks[index]! & flags.kind) === flags.symlink;
  }

  sizeOf(index: number): number {
    return this.columns.sizes[index]!;
  }

  entry(index: number): StatCacheEntry {
    const { sizes, mtimes, ctimes, inodes, devices, hashes, marks } = this.columns;
    const { paths, targets } = this.#texts;
    const path = paths[index]!;
    const mark = marks[index]!;
    const kind = mark & flags.kind;
    if (kind === flags.symlink) {
      return { item: { kind: 'symlink', path, target: targets.get(index)! }, stats: undefined, isReliable: false };
    }
    if (kind === flags.directory) return { item: { kind: 'directory', path }, stats: undefined, isReliable: false };
    const size = sizes[index]!;
    const executable = (mark & flags.executable) !== 0;
    const readonly = (mark & flags.readonly) !== 0;
    const digest = toDigest(toHash(hashes.subarray(hashLength * index, hashLength * (index + 1))), size);
    const item: TreeItem = { kind: 'file', path, digest, executable, readonly };
    const [inode, device] = [inodes[index]!, devices[index]!];
    if (inode === 0) return { item, stats: undefined, isReliable: false };
    const stats = { size, mtime: mtimes[index]!, ctime: ctimes[index]!, inode, device, executable, readonly };
    return { item, stats, isReliable: this.isReliable(index) };
  }
}

/** The flags of a file with this mode. */
function markOf({ executable, readonly }: { readonly executable: boolean; readonly readonly: boolean }): number {
  return flags.file | (executable ? flags.executable : 0) | (readonly ? flags.readonly : 0);
}

/** Replaces the cache file atomically. Throws file system errors. */
export function writeStatCache(file: string, contents: StatCacheContents): void {
  const { directory, entries } = contents;
  const tree = contents.tree ?? contents.storedTree;
  const fixed = new Uint8Array(columnsEnd(entries.length));
  fixed.set(magic);
  new Uint32Array(fixed.buffer, magic.length, 2).set([version, byteOrderMark]);
  new Float64Array(fixed.buffer, countAt, 2).set([entries.length, treeMarkOf(contents)]);
  if (tree !== undefined) fixed.set(tree, treeAt);
  const columns = columnsOf(fixed, entries.length);
  const [paths, targets]: [string[], string[]] = [[], []];
  for (const entry of entries) {
    setEntry(columns, paths.push(entry.item.path) - 1, entry);
    if (entry.item.kind === 'symlink') targets.push(entry.item.target);
  }
  assert(paths.length === entries.length, 'the entries have their stated number');
  const folder = treeMarkOf(contents) === treeMarks.folder ? [contents.storedFolder!] : [];
  const text = new TextEncoder().encode(`${[directory].concat(paths, targets, folder).join('\0')}\0`);
  const bytes = concatBytes([fixed, text]);
  bytes.set(hashBytes(bytes.subarray(bodyAt)), checksumAt);
  replacePrivateFile(file, bytes);
}

function treeMarkOf({ tree, hasTimes, storedTree, storedFolder }: StatCacheContents): number {
  if (tree !== undefined) return hasTimes ? treeMarks.withTimes : treeMarks.plain;
  if (storedTree === undefined) return treeMarks.none;
  return storedFolder ? treeMarks.folder : treeMarks.earlier;
}

function setEntry(columns: Columns, i: number, { item, stats, isReliable }: StatCacheEntry): void {
  let mark: number = flags[item.kind];
  if (item.kind === 'file') {
    mark = markOf(item);
    columns.hashes.set(item.digest.hash, hashLength * i);
    columns.sizes[i] = item.digest.size;
    if (isReliable) mark |= flags.reliable;
    if (stats !== undefined) {
      columns.mtimes[i] = stats.mtime;
      columns.ctimes[i] = stats.ctime;
      columns.inodes[i] = stats.inode;
      columns.devices[i] = stats.device;
    }
  }
  columns.marks[i] = mark;
}

/** Views of the file, one value for each entry. */
interface Columns {
  readonly count: number;
  readonly sizes: Float64Array;
  readonly mtimes: Float64Array;
  readonly ctimes: Float64Array;
  readonly inodes: Float64Array;
  readonly devices: Float64Array;
  readonly hashes: Uint8Array;
  readonly marks: Uint8Array;
  /** Where the text begins. */
  readonly end: number;
}

const entryBytes = 5 * 8 + hashLength + 1;

function columnsEnd(count: number): number {
  return headerBytes + count * entryBytes;
}

function columnsOf({ buffer }: Uint8Array, count: number): Columns {
  const at = (column: number) => headerBytes + 8 * count * column;
  assert(columnsEnd(count) <= buffer.byteLength, 'the buffer is large enough for its entries');
  return {
    count,
    sizes: new Float64Array(buffer, at(0), count),
    mtimes: new Float64Array(buffer, at(1), count),
    ctimes: new Float64Array(buffer, at(2), count),
    inodes: new Float64Array(buffer, at(3), count),
    devices: new Float64Array(buffer, at(4), count),
    hashes: new Uint8Array(buffer, at(5), hashLength * count),
    marks: new Uint8Array(buffer, at(5) + hashLength * count, count),
    end: columnsEnd(count),
  };
}
