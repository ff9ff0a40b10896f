// Confines writes to a directory tree by holding directories open and addressing entries relative to them, like
// openat(2).
//
// Subdirectories are opened with O_NOFOLLOW, and names are checked to be single components. On Linux, entries are
// reached through /proc/self/fd, so neither existing symlinks nor a process that swaps a directory for a symlink can
// redirect a write. Without /proc/self/fd, entries are reached by path: existing symlinks are still safe, but a
// concurrent swap is not. There is no protection against mounts inside the directory (deletion stops at them), or
// against a directory that is moved elsewhere while it is being written.

import { isUtf8 } from 'node:buffer';
import {
  chmodSync,
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmdirSync,
  unlinkSync,
} from 'node:fs';
import { CairnError, isError } from '../../base/errors.js';

export type EntryKind = 'file' | 'directory' | 'symlink' | 'other';

/** One component of a path; bytes if it is not UTF-8. */
export type EntryName = string | Buffer;

const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = constants;
/** Linux's O_PATH, which Node does not define. It opens an entry without read permission. */
const pathOnly = 0o10000000;
const handleFolder = '/proc/self/fd';
const byHandle = process.platform === 'linux' && existsSync(handleFolder);
const ownerAll = 0o700;

/** Throws `invalid_argument` unless `name` is exactly one path component. */
export function entryPath(directory: string, name: string): string;
export function entryPath(directory: string, name: EntryName): EntryName;
export function entryPath(directory: string, name: EntryName): EntryName {
  const text = typeof name === 'string' ? name : name.toString('latin1');
  if (text === '' || text === '.' || text === '..' || text.includes('/') || text.includes('\0')) {
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is not a valid entry name`);
  }
  return typeof name === 'string' ? `${directory}/${name}` : Buffer.concat([Buffer.from(`${directory}/`), name]);
}

export class SafeDirectory {
  /** The open directories of one root, shared among them. Other roots may belong to concurrent checkouts. */
  readonly #open: Set<SafeDirectory>;
  #users = 1;
  #isNew = false;
  #isWritable = false;
  /** The mode to restore on close, if it was changed. */
  #modeBefore: number | undefined;

  /** The prefix for entry paths, valid while the directory is open. */
  readonly path: string;

  private constructor(
    readonly fd: number,
    path: string,
    open: Set<SafeDirectory>,
  ) {
    this.path = byHandle ? `${handleFolder}/${fd}` : path;
    this.#open = open.add(this);
  }

  /** The number of open directories with the same root. */
  get openCount(): number {
    return this.#open.size;
  }

  /** Closes the root and all directories below it that are still open. */
  closeAll(): void {
    for (const directory of this.#open) directory.#close();
  }

  /** Opens the directory at a path that the user gave; symlinks are followed. */
  static open(path: string): SafeDirectory {
    return new SafeDirectory(openSync(path, O_RDONLY | O_DIRECTORY), path, new Set());
  }

  /** Fails with ENOTDIR or ELOOP unless the child is a real directory. Symlinks are not followed. */
  openChild(name: EntryName): SafeDirectory {
    const path = entryPath(this.path, name);
    return new SafeDirectory(openSync(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW), String(path), this.#open);
  }

  /** Like `openChild`, but grants the owner read and search permission until the child is closed. */
  openChildByForce(name: EntryName): SafeDirectory {
    let child: SafeDirectory;
    try {
      child = this.openChild(name);
    } catch (error) {
      if (errorName(error) !== 'EACCES') throw error;
      const modeBefore = grantOwner(entryPath(this.path, name));
      child = this.openChild(name);
      child.#modeBefore = modeBefore;
    }
    const { mode } = fstatSync(child.fd);
    if ((mode & 0o500) !== 0o500) child.#grant(mode);
    return child;
  }

  /** Opens the directory that contains the entry at a relative path, as `openChild` or `openChildByForce` would. */
  openParentOf(path: string, byForce: boolean): SafeDirectory {
    let directory: SafeDirectory = this.retain();
    for (const name of path.split('/').slice(0, -1)) {
      const parent = directory;
      try {
        directory = byForce ? parent.openChildByForce(name) : parent.openChild(name);
      } finally {
        parent.release();
      }
    }
    return directory;
  }

  makeChild(name: string): SafeDirectory {
    mkdirSync(entryPath(this.path, name));
    const child = this.openChild(name);
    child.#isNew = true;
    return child;
  }

  /** Lists the entries. Names that are not UTF-8 are returned in `odd`. */
  list(): { readonly known: Map<string, EntryKind>; readonly odd: Buffer[] } {
    const known = new Map<string, EntryKind>();
    const odd: Buffer[] = [];
    if (this.#isNew) return { known, odd };
    // Bun cannot list bytes together with types, so only names that may have been decoded with loss are listed again as bytes.
    const entries = readdirSync(this.path, { withFileTypes: true });
    for (const entry of entries) if (!entry.name.includes('\ufffd')) known.set(entry.name, kindOf(entry));
    if (known.size === entries.length) return { known, odd };
    for (const name of readdirSync(this.path, 'buffer').map((bytes) => Buffer.from(bytes))) {
      if (!isUtf8(name)) odd.push(name);
      else if (name.includes('\ufffd')) known.set(name.toString(), kindOf(lstatSync(entryPath(this.path, name))));
    }
    return { known, odd };
  }

  /** Grants the owner write permission until the directory is closed. */
  makeWritable(): void {
    if (this.#isWritable) return;
    const { mode } = fstatSync(this.fd);
    if ((mode & ownerAll) !== ownerAll) this.#grant(mode);
    this.#isWritable = true;
  }

  #grant(mode: number): void {
    this.#modeBefore ??= mode & 0o7777;
    fchmodSync(this.fd, (mode & 0o7777) | ownerAll);
  }

  /** Increments the reference count. The last `release` closes the directory. */
  retain(): this {
    this.#users++;
    return this;
  }

  release(): void {
    if (--this.#users === 0) this.#close();
  }

  #close(): void {
    this.#open.delete(this);
    try {
      if (this.#modeBefore !== undefined) fchmodSync(this.fd, this.#modeBefore);
    } finally {
      closeSync(this.fd);
    }
  }

  /** Deletes the entry, recursively if it is a directory. Succeeds if it does not exist. */
  remove(name: EntryName): void {
    const path = entryPath(this.path, name);
    try {
      unlinkSync(path);
      return;
    } catch (error) {
      const code = errorName(error);
      if (code === 'ENOENT') return;
      // Linux reports EISDIR, other systems EPERM.
      if (code !== 'EISDIR' && code !== 'EPERM') throw error;
      if (!lstatSync(path).isDirectory()) throw error;
    }
    const child = this.openChildByForce(name);
    try {
      if (fstatSync(child.fd).dev !== fstatSync(this.fd).dev) {
        throw new CairnError('failed_precondition', 'another file system is mounted there');
      }
      const { known, odd } = child.list();
      if (known.size + odd.length > 0) child.makeWritable();
      for (const entry of [...known.keys(), ...odd]) child.remove(entry);
    } finally {
      child.release();
    }
    rmdirSync(path);
  }
}

/** Grants the owner full permissions. Returns the previous mode. */
export function grantOwner(path: EntryName): number {
  return changeMode(path, (mode) => mode | ownerAll);
}

/** Changes the mode without following a symlink that replaces the entry concurrently. Returns the previous mode. */
export function changeMode(path: EntryName, change: (mode: number) => number): number {
  if (!byHandle) {
    const mode = lstatSync(path).mode & 0o7777;
    chmodSync(path, change(mode));
    return mode;
  }
  const fd = openSync(path, pathOnly | O_NOFOLLOW);
  try {
    const stats = fstatSync(fd);
    const mode = stats.mode & 0o7777;
    if (!stats.isSymbolicLink()) chmodSync(`${handleFolder}/${fd}`, change(mode));
    return mode;
  } finally {
    closeSync(fd);
  }
}

function kindOf(entry: { isFile(): boolean; isDirectory(): boolean; isSymbolicLink(): boolean }): EntryKind {
  if (entry.isFile()) return 'file';
  if (entry.isDirectory()) return 'directory';
  return entry.isSymbolicLink() ? 'symlink' : 'other';
}

/** The code of a system error, such as `ENOENT`. */
export function errorName(error: unknown): string | undefined {
  return isError(error) && 'code' in error ? String(error.code) : undefined;
}
