// The directory that `file get -r` writes into. It follows no symbolic link below the directory, and replaces only regular
// files. A file appears whole, by a rename, so other hard links to an old one keep their content. The calls are
// synchronous, which is fastest for small files and keeps concurrent downloads from coming between a check and its rename.

import {
  closeSync,
  fchmodSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  type Stats,
  writeFileSync,
} from 'node:fs';
import { dirname, posix, sep } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { unwritable } from '../../client/local/unwritable.js';

export class Destination {
  /** The relative paths that are known to be real directories. */
  readonly #directories = new Set(['.']);
  /** The inodes that hold a file of this download. A file system that ignores case may show one under a second name. */
  readonly #claimed = new Set<string>();
  readonly #partName = uniqueName(systemRandom);
  #partsCount = 0;

  private constructor(private readonly root: string) {}

  static create(root: string): Destination {
    try {
      mkdirSync(root, { recursive: true });
    } catch (error) {
      throw unwritable(root, error);
    }
    return new Destination(root.replace(/\/$/, ''));
  }

  /** Creates the directories of a valid tree path. Returns the local path, and the regular file there, if any. */
  prepare(relative: string): { readonly path: string; readonly old: Stats | undefined } {
    const path = `${this.root}/${relative}`;
    if (sep === '\\' && /[\\:]/.test(relative)) throw refusal(path, 'its name has a backslash or a colon');
    try {
      this.#makeDirectory(posix.dirname(relative), path);
      const old = lstatSync(path, { throwIfNoEntry: false });
      if (old !== undefined && !old.isFile()) throw refusal(path, `it is ${kindOf(old)}`);
      return { path, old };
    } catch (error) {
      throw error instanceof CairnError ? error : unwritable(path, error);
    }
  }

  #makeDirectory(relative: string, file: string): void {
    if (this.#directories.has(relative)) return;
    this.#makeDirectory(posix.dirname(relative), file);
    const path = `${this.root}/${relative}`;
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found === undefined) mkdirSync(path);
    else if (!found.isDirectory()) throw refusal(file, `${path} is ${kindOf(found)}`);
    this.#directories.add(relative);
  }

  /** Keeps a file from being replaced during this download. Hard links are separate names, and stay replaceable. */
  claim(file: Stats): void {
    if (file.nlink === 1) this.#claimed.add(inodeOf(file));
  }

  /** Replaces only `old`, and keeps its permissions. If `pieces` fails, nothing changes. */
  async write(path: string, old: Stats | undefined, pieces: AsyncIterable<Uint8Array>): Promise<void> {
    const part = `${dirname(path)}/.${this.#partName}-${this.#partsCount++}.part`;
    try {
      const fd = openSync(part, 'wx', old === undefined ? 0o666 : 0o600);
      try {
        for await (const piece of pieces) writeFileSync(fd, piece);
        if (old !== undefined) fchmodSync(fd, old.mode & 0o777);
      } finally {
        closeSync(fd);
      }
      const found = lstatSync(path, { throwIfNoEntry: false });
      if (found !== undefined && (found.ino !== old?.ino || this.#claimed.has(inodeOf(found)))) {
        throw refusal(path, 'another file has taken its place, perhaps one whose name differs only in case');
      }
      renameSync(part, path);
      this.claim(lstatSync(path));
    } catch (error) {
      rmSync(part, { force: true });
      throw error instanceof CairnError ? error : unwritable(path, error);
    }
  }
}

const inodeOf = ({ dev, ino }: Stats) => `${dev}:${ino}`;

function kindOf(stats: Stats): string {
  if (stats.isSymbolicLink()) return 'a symbolic link';
  return stats.isDirectory() ? 'a directory' : stats.isFile() ? 'a file' : 'a special file';
}

function refusal(path: string, reason: string): CairnError {
  return new CairnError('failed_precondition', `cannot write ${path}: ${reason}`);
}
