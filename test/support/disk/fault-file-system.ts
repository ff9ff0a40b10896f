// An in-memory file system with fault injection, which gives only the durability that a real one guarantees. The model:
//
//   Data      A write or truncation is visible immediately, and durable after the next successful `sync` of the file. In a
//             crash, each 512-byte sector of an unsynced write, and each unsynced truncation, survives independently; the
//             survivors apply in their original order. The file may still have grown over a lost sector, which reads as zeros.
//   Names     A create, rename or remove is visible immediately, and durable after `syncDirectory` of its directory. In a
//             crash, each unsynced change survives independently. A rename within a directory is one change; across
//             directories it is two, so both need a sync. `makeDirectory` is durable when it resolves. Syncing a file
//             does not make its name durable. A directory is renamed in one change, which needs a sync of both parents.
//   Failure   A failed sync randomly persists or drops each unsynced sector. Readers still see dropped sectors, but no later
//             sync persists them. A failed write has written a random prefix. Other failed operations have no effect.
//   Crash     The operation that crashes takes effect but is not durable; it and all later calls throw `CrashError`.
//             `crash(seed)` returns the file system after the reboot.
//
// Mutations and syncs are numbered from 1, and `inject` can fail any of them. Reads are not counted. An unlinked file keeps
// its data, and counts as open until it is closed. There are no descriptors: `fd` is −1.

import { dirname, join } from 'node:path';
import { CairnError } from '../../../src/base/errors.js';
import type { DiskSpace } from '../../../src/base/node/disk-space.js';
import type { FileSystem, LockAttempt, OpenFile } from '../../../src/lib/log/file-system.js';
import { type SeededRandom, seededRandom } from '../simulation/random.js';

export type OperationName =
  | 'create'
  | 'write'
  | 'truncate'
  | 'sync'
  | 'rename'
  | 'remove'
  | 'removeDirectory'
  | 'makeDirectory'
  | 'syncDirectory';

export interface Operation {
  /** From 1, for this file system. */
  readonly number: number;
  readonly name: OperationName;
  readonly path: string;
}

export type Fault = 'io_error' | 'no_space' | 'crash';

/** Called before each operation; returns the fault to inject, if any. */
export type Injector = (operation: Operation) => Fault | undefined;

export class CrashError extends Error {
  override readonly name = 'CrashError';

  constructor() {
    super('the machine has stopped');
  }
}

const sectorBytes = 512;
const lastOperationsMax = 8;
const nothing = () => {};
const injectedCode = { io_error: 'EIO', no_space: 'ENOSPC' } as const;

/** A resizable, zero-filled, copy-on-write buffer. */
class Bytes {
  #buffer = new Uint8Array(0);
  #isShared = false;
  length = 0;

  copy(): Bytes {
    const copy = new Bytes();
    copy.#buffer = this.#buffer;
    copy.length = this.length;
    copy.#isShared = this.#isShared = true;
    return copy;
  }

  view(): Uint8Array {
    return this.#buffer.subarray(0, this.length);
  }

  write(bytes: Uint8Array, position: number): void {
    this.resize(Math.max(this.length, position + bytes.length));
    this.#buffer.set(bytes, position);
  }

  /** Must be called before every change. */
  resize(length: number): void {
    if (this.#isShared) this.#buffer = this.#buffer.slice();
    this.#isShared = false;
    if (length < this.length) this.#buffer.fill(0, length, this.length);
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#buffer.length));
      grown.set(this.view());
      this.#buffer = grown;
    }
    this.length = length;
  }
}

type Change = { readonly position: number; readonly bytes: Uint8Array } | { readonly size: number };

function apply(change: Change, to: Bytes): void {
  if ('size' in change) to.resize(Math.min(change.size, to.length));
  else to.write(change.bytes, change.position);
}

/** One file, independent of its names. */
class Inode {
  readonly seen: Bytes;
  #durable: Bytes;
  #pending: Change[] = [];

  constructor(bytes = new Bytes()) {
    this.#durable = bytes;
    this.seen = bytes.copy();
  }

  change(change: Change): void {
    apply(change, this.seen);
    this.#pending.push(change);
  }

  sync(): void {
    for (const change of this.#pending.splice(0)) apply(change, this.#durable);
  }

  failSync(random: SeededRandom): void {
    this.#durable = this.survivor(random);
    this.#pending = [];
  }

  /** The file's contents after a crash. */
  survivor(random: SeededRandom): Bytes {
    const left = this.#durable.copy();
    // Vary the probability: at a fixed 50%, a long write would almost never be kept or lost as a whole.
    const chance = random.pick([0, 0.1, 0.5, 0.9, 1]);
    for (const change of this.#pending) {
      if ('size' in change) {
        if (random.chance(chance)) apply(change, left);
      } else keepSectors(change.position, change.bytes, left, chance, random);
    }
    return left;
  }
}

function keepSectors(start: number, bytes: Uint8Array, left: Bytes, chance: number, random: SeededRandom): void {
  const end = start + bytes.length;
  for (let at = start; at < end;) {
    const sectorEnd = Math.min(end, (Math.floor(at / sectorBytes) + 1) * sectorBytes);
    if (random.chance(chance)) left.write(bytes.subarray(at - start, sectorEnd - start), at);
    else if (random.chance(chance / 4)) left.resize(Math.max(left.length, sectorEnd));
    at = sectorEnd;
  }
}

/** The namespace. Directories are tracked separately, so that they can be empty. */
class Tree {
  readonly directories = new Set<string>(['/']);
  readonly files = new Map<string, Inode>();

  copy(): Tree {
    const copy = new Tree();
    for (const path of this.directories) copy.directories.add(path);
    for (const [path, inode] of this.files) copy.files.set(path, inode);
    return copy;
  }

  set(path: string, inode: Inode): void {
    this.makeDirectory(dirname(path));
    this.files.set(path, inode);
  }

  moveDirectory(from: string, to: string): void {
    const isMoved = (path: string) => path === from || path.startsWith(`${from}/`);
    for (const path of [...this.directories].filter(isMoved)) {
      this.directories.delete(path);
      this.makeDirectory(to + path.slice(from.length));
    }
    for (const [path, inode] of [...this.files].filter(([path]) => isMoved(path))) {
      this.files.delete(path);
      this.set(to + path.slice(from.length), inode);
    }
  }

  makeDirectory(path: string): void {
    for (let made = path; !this.directories.has(made); made = dirname(made)) this.directories.add(made);
  }
}

interface NameChange {
  /** The directories that must still be synced. */
  directories: readonly string[];
  readonly apply: (tree: Tree) => void;
}

export class FaultFileSystem implements FileSystem {
  /** May be set at any time. */
  inject: Injector = () => undefined;
  /** Selects the reads that fail. May be set at any time. */
  unreadable: (path: string, position: number) => boolean = () => false;
  /** The limit on the total size of all files. May be set at any time; a write beyond it fails with `no_space`. */
  capacityBytes = Number.POSITIVE_INFINITY;
  /** The number of operations so far. */
  operations = 0;
  /** The last operations as text, for the messages of failed tests. */
  readonly lastOperations: string[] = [];
  readonly #open = new Set<OpenFile>();
  readonly #random: SeededRandom;
  readonly #seen: Tree;
  readonly #durable: Tree;
  #pending: NameChange[] = [];
  #crashed = false;
  /** Lock owner texts by path. */
  readonly #locked = new Map<string, string>();

  /** `seed` decides what failed syncs and writes leave behind. */
  constructor(seed = 1, tree = new Tree()) {
    this.#random = seededRandom(seed);
    this.#durable = tree;
    this.#seen = tree.copy();
  }

  /** The file system after the machine has stopped and started again. `crash` can be called again with another seed. */
  crash(seed: number): FaultFileSystem {
    const random = seededRandom(seed);
    const names = this.#durable.copy();
    const chance = random.pick([0, 0.5, 1]);
    for (const change of this.#pending) if (random.chance(chance)) change.apply(names);
    const tree = new Tree();
    for (const path of names.directories) tree.directories.add(path);
    const survivors = new Map<Inode, Inode>();
    for (const [path, inode] of names.files) {
      const survivor = survivors.get(inode) ?? new Inode(inode.survivor(random));
      survivors.set(inode, survivor);
      tree.files.set(path, survivor);
    }
    const next = new FaultFileSystem(seed, tree);
    next.capacityBytes = this.capacityBytes;
    return next;
  }

  get crashed(): boolean {
    return this.#crashed;
  }

  /** Crashes the machine now. */
  stop(): void {
    this.#crashed = true;
  }

  /** Silently and durably corrupts a file, like bit rot. */
  damage(path: string, change: (bytes: Uint8Array) => void): void {
    const inode = this.#seen.files.get(path);
    if (inode === undefined) throw new Error(`no file ${path}`);
    inode.sync();
    const bytes = inode.seen.view().slice();
    change(bytes);
    inode.change({ position: 0, bytes });
    inode.sync();
  }

  /** Paths of the files that were opened and not closed. */
  openPaths(): string[] {
    return [...this.#open].map(({ path }) => path).sort();
  }

  /** Paths of all files, in order. */
  paths(): string[] {
    return [...this.#seen.files.keys()].sort();
  }

  async create(path: string): Promise<OpenFile> {
    this.#refuseWhenCrashed();
    if (this.#seen.files.has(path)) throw systemError('EEXIST', path);
    if (!this.#seen.directories.has(dirname(path))) throw systemError('ENOENT', path);
    const inode = new Inode();
    this.#perform('create', path, () => this.#changeNames(dirname(path), (tree) => tree.set(path, inode)));
    return this.#openFile(path, inode, 'write');
  }

  async open(path: string, mode: 'read' | 'write'): Promise<OpenFile | undefined> {
    this.#refuseWhenCrashed();
    const inode = this.#seen.files.get(path);
    return inode && this.#openFile(path, inode, mode);
  }

  async rename(from: string, to: string): Promise<void> {
    this.#refuseWhenCrashed();
    if (this.#seen.directories.has(from)) return this.#renameDirectory(from, to);
    const inode = this.#seen.files.get(from);
    if (inode === undefined || !this.#seen.directories.has(dirname(to))) throw systemError('ENOENT', from);
    this.#perform('rename', from, () => {
      if (dirname(from) === dirname(to)) {
        this.#changeNames(dirname(to), (tree) => {
          tree.files.delete(from);
          tree.set(to, inode);
        });
      } else {
        this.#changeNames(dirname(to), (tree) => tree.set(to, inode));
        this.#changeNames(dirname(from), (tree) => tree.files.delete(from));
      }
    });
  }

  #renameDirectory(from: string, to: string): void {
    if (!this.#seen.directories.has(dirname(to))) throw systemError('ENOENT', to);
    if (this.#seen.directories.has(to)) throw systemError('EEXIST', to);
    this.#perform('rename', from, () =>
      this.#changeNames([dirname(from), dirname(to)], (tree) => tree.moveDirectory(from, to)),
    );
  }

  async remove(path: string): Promise<void> {
    this.#perform('remove', path, () => {
      if (this.#seen.files.has(path)) this.#changeNames(dirname(path), (tree) => tree.files.delete(path));
    });
  }

  async removeDirectory(path: string): Promise<void> {
    this.#perform('removeDirectory', path, () => {
      // In a crash, each entry survives independently until the parent directory is synced.
      const inside = (name: string) => name === path || name.startsWith(`${path}/`);
      const directory = dirname(path);
      for (const change of this.#pending)
        change.directories = change.directories.map((each) => (inside(each) ? directory : each));
      for (const file of [...this.#seen.files.keys()].filter(inside)) {
        this.#changeNames(dirname(path), (tree) => tree.files.delete(file));
      }
      this.#changeNames(dirname(path), (tree) => {
        const used = [...tree.files.keys()].some(inside);
        if (!used) for (const directory of [...tree.directories].filter(inside)) tree.directories.delete(directory);
      });
    });
  }

  async makeDirectory(path: string): Promise<void> {
    this.#perform('makeDirectory', path, () => this.#changeNames(dirname(path), (tree) => tree.makeDirectory(path)));
    this.#pending.pop();
    this.#durable.makeDirectory(path);
  }

  async list(directory: string): Promise<string[]> {
    this.#refuseWhenCrashed();
    const names = [...this.#seen.files.keys(), ...this.#seen.directories].filter((path) => path !== '/');
    return names.filter((path) => dirname(path) === directory).map((path) => path.slice(join(directory, '/').length));
  }

  async syncDirectory(path: string): Promise<void> {
    this.#perform('syncDirectory', path, nothing);
    for (const change of this.#pending) {
      change.directories = change.directories.filter((each) => each !== path);
      if (change.directories.length === 0) change.apply(this.#durable);
    }
    this.#pending = this.#pending.filter(({ directories }) => directories.length > 0);
  }

  async space(): Promise<DiskSpace> {
    // A disk without a limit reports no size, so that no reserve is kept on it.
    if (this.capacityBytes === Number.POSITIVE_INFINITY) return { totalBytes: 0, freeBytes: this.capacityBytes };
    return { totalBytes: this.capacityBytes, freeBytes: this.freeBytes };
  }

  get freeBytes(): number {
    let free = this.capacityBytes;
    if (free === Number.POSITIVE_INFINITY) return free;
    for (const { seen } of new Set(this.#seen.files.values())) free -= seen.length;
    return Math.max(0, free);
  }

  async lock(path: string, ownerText: string): Promise<LockAttempt> {
    this.#refuseWhenCrashed();
    const heldBy = this.#locked.get(path);
    if (heldBy !== undefined) return { heldBy };
    if (!this.#seen.files.has(path)) await (await this.create(path)).close();
    this.#locked.set(path, ownerText);
    return { release: async () => void this.#locked.delete(path) };
  }

  #openFile(path: string, inode: Inode, mode: 'read' | 'write'): OpenFile {
    const refuseUnlessWritable = () => {
      if (mode === 'read') throw systemError('EBADF', path);
    };
    const file: OpenFile = {
      path,
      fd: -1,
      size: async () => {
        this.#refuseWhenCrashed();
        return inode.seen.length;
      },
      read: async (target, position) => {
        this.#refuseWhenCrashed();
        if (this.unreadable(path, position)) throw systemError('EIO', path);
        const bytes = inode.seen.view().subarray(position, position + target.length);
        target.set(bytes);
        return bytes.length;
      },
      write: async (pieces, position) => {
        refuseUnlessWritable();
        const bytes = joined(pieces);
        const write = (count: number) => inode.change({ position, bytes: bytes.slice(0, count) });
        const writePart = () => write(this.#random.below(Math.min(bytes.length, this.freeBytes) + 1));
        const growth = Math.max(0, position + bytes.length - inode.seen.length);
        const full = growth > this.freeBytes ? 'no_space' : undefined;
        this.#perform('write', path, () => write(bytes.length), writePart, full);
      },
      truncate: async (size) => {
        refuseUnlessWritable();
        this.#perform('truncate', path, () => inode.change({ size }));
      },
      sync: async () => {
        this.#perform('sync', path, nothing, () => inode.failSync(this.#random));
        inode.sync();
      },
      close: async () => void this.#open.delete(file),
    };
    this.#open.add(file);
    return file;
  }

  /**
   * Counts an operation and applies its visible effect, or fails as `inject` decides. The caller makes the change
   * durable afterwards, which a crash here prevents.
   */
  #perform(name: OperationName, path: string, act: () => void, fail = nothing, certain?: Fault): void {
    this.#refuseWhenCrashed();
    const fault = this.inject({ number: ++this.operations, name, path }) ?? certain;
    this.lastOperations.push(`${name} ${path}${fault === undefined ? '' : ` (${fault})`}`);
    if (this.lastOperations.length > lastOperationsMax) this.lastOperations.shift();
    if (fault === 'io_error' || fault === 'no_space') {
      fail();
      throw systemError(injectedCode[fault], path);
    }
    act();
    if (fault === 'crash') {
      this.#crashed = true;
      throw new CrashError();
    }
  }

  #changeNames(directories: string | readonly string[], apply: (tree: Tree) => void): void {
    apply(this.#seen);
    this.#pending.push({ directories: [directories].flat(), apply });
  }

  #refuseWhenCrashed(): void {
    if (this.#crashed) throw new CrashError();
  }
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Bytes();
  for (const piece of pieces) bytes.write(piece, bytes.length);
  return bytes.view();
}

function systemError(code: 'EIO' | 'ENOSPC' | 'ENOENT' | 'EEXIST' | 'EBADF', path: string): CairnError {
  const cause = Object.assign(new Error(`${code}: ${path}`), { code, syscall: 'simulated' });
  return new CairnError(code === 'ENOSPC' ? 'no_space' : 'storage', cause.message, { cause });
}
