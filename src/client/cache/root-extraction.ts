// Writes the members of one saved path into a private, empty directory. Every member is created exclusively, in a directory
// that this code has made, so nothing is written through a link, even where the file system ignores case.

import {
  chmodSync,
  closeSync,
  fchmodSync,
  fstatSync,
  futimesSync,
  linkSync,
  lstatSync,
  lutimesSync,
  mkdirSync,
  openSync,
  rmdirSync,
  symlinkSync,
  unlinkSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { type EntryRoot, memberKinds } from '../../format/entry/entry-index.js';
import { newFileFlags } from '../checkout/place-entry.js';
import { unwritable } from '../local/unwritable.js';
import { formatBytePath, fromBytePath, fsPath, toBytePath } from './entry-paths.js';
import type { MemberFilter } from './path-exclusions.js';

/** Owners are not restored, so a set-user-ID or set-group-ID file would run as the restoring user. */
const fileModeBits = 0o1777;
const directoryModeBits = 0o3777;

export class RootExtraction {
  /** The byte path of each member so far: empty for the first, and otherwise starting with a slash. */
  readonly #paths: string[] = [];
  readonly #removed = new Set<string>();
  /** For each mode, whether a file that is created with it gets it, which depends on the umask. */
  readonly #isModeKept = new Map<number, boolean>();
  #chunk: Uint8Array = new Uint8Array(0);
  #chunkAt = 0;

  /** `top` is the byte path of the first member. `now` becomes the access time, in Unix seconds. */
  constructor(
    private readonly root: EntryRoot,
    private readonly top: string,
    private readonly now: number,
  ) {}

  /** Takes the root's chunks, which must have exactly the size of its files. Directories stay writable. */
  async write(nextChunk: () => Promise<Uint8Array>): Promise<void> {
    const members = this.#members();
    try {
      while (!members.next().done) [this.#chunk, this.#chunkAt] = [await nextChunk(), 0];
    } finally {
      members.return();
    }
  }

  /** Call after `write`, which cannot skip a file, because a later member may be a hard link to it. */
  remove(isExcluded: MemberFilter): void {
    const removals: (() => void)[] = [];
    for (const [i, below] of this.#paths.entries()) {
      const isDirectory = this.root.kinds[i] === memberKinds.directory;
      if (i === 0 || !(this.#removed.has(dirname(below)) || isExcluded(fromBytePath(below.slice(1)), isDirectory)))
        continue;
      this.#removed.add(below);
      removals.push(() => (isDirectory ? rmdirSync : unlinkSync)(fsPath(this.top + below)));
    }
    for (const removal of removals.reverse()) removal();
  }

  /** The kinds and sizes of the members that `remove` has left. */
  get restored(): Pick<EntryRoot, 'kinds' | 'values'> {
    if (this.#removed.size === 0) return this.root;
    const isLeft = (_: unknown, i: number) => !this.#removed.has(this.#paths[i]!);
    return { kinds: this.root.kinds.filter(isLeft), values: this.root.values.filter(isLeft) };
  }

  /** Sets the modes and times of the directories, after the members have moved to `top`. */
  finishDirectories(top: string, onWarning: (message: string) => void): void {
    const { depths, kinds, modes, times } = this.root;
    for (let i = kinds.length - 1; i >= 0; i--) {
      if (kinds[i] !== memberKinds.directory || this.#removed.has(this.#paths[i]!)) continue;
      const path = top + this.#paths[i]!;
      try {
        // Where the file system ignores case, a link of another saved path can have replaced an empty directory.
        const mayBeEmpty = this.#removed.size > 0 || (depths[i + 1] ?? 0) <= depths[i]!;
        if (mayBeEmpty && !lstatSync(fsPath(path)).isDirectory()) continue;
        lutimesSync(fsPath(path), this.now, secondsOf(times[i]!));
        chmodSync(fsPath(path), modes[i]! & directoryModeBits);
      } catch (error) {
        // A directory that existed before, such as a mounted volume, may belong to another user.
        onWarning(unwritable(`the mode and time of ${formatBytePath(path)}`, error).message);
      }
    }
  }

  /** Yields whenever it needs the next chunk. */
  *#members(): Generator<void, void> {
    const { names, depths, kinds, values, times } = this.root;
    const parents: string[] = [];
    for (let i = 0; i < names.length; i++) {
      const below = i === 0 ? '' : `${parents[depths[i]! - 1]}/${names[i]}`;
      parents[depths[i]!] = below;
      this.#paths.push(below);
      const path = fsPath(this.top + below);
      try {
        if (kinds[i] === memberKinds.file) yield* this.#file(path, i);
        else if (kinds[i] === memberKinds.directory) mkdirSync(path, 0o700);
        else if (kinds[i] === memberKinds.hardLink)
          linkSync(fsPath(this.top + this.#paths[i - Number(values[i])]), path);
        else {
          symlinkSync(fsPath(String(values[i])), path);
          lutimesSync(path, this.now, secondsOf(times[i]!));
        }
      } catch (error) {
        throw unwritable(formatBytePath(toBytePath(this.root.path) + below), error);
      }
    }
  }

  *#file(path: string | Buffer, i: number): Generator<void, void> {
    const mode = this.root.modes[i]! & fileModeBits;
    const fd = openSync(path, newFileFlags, mode);
    try {
      for (let left = Number(this.root.values[i]); left > 0;) {
        if (this.#chunkAt === this.#chunk.length) yield;
        const count = writeSync(fd, this.#chunk, this.#chunkAt, Math.min(left, this.#chunk.length - this.#chunkAt));
        this.#chunkAt += count;
        left -= count;
      }
      if (!this.#isModeKept.has(mode)) this.#isModeKept.set(mode, (fstatSync(fd).mode & 0o7777) === mode);
      if (!this.#isModeKept.get(mode)) fchmodSync(fd, mode);
      futimesSync(fd, this.now, secondsOf(this.root.times[i]!));
    } finally {
      closeSync(fd);
    }
  }
}

/**
 * Node takes a time as a double, and cuts it to nanoseconds. The result must never be
 * later than the saved time, or Ninja discards what it has recorded about the file. It is passed as a string, because
 * Node takes a negative number for the current time.
 */
function secondsOf(microseconds: number): string {
  return String((microseconds % 1e6 === 0 ? microseconds : microseconds - 0.25) / 1e6);
}
