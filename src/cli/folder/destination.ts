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
import { isInterruption, TemporaryFile } from '../../client/local/temporary-file.js';
import { temporaryName } from '../../client/local/temporary-name.js';
import { unwritable } from '../../client/local/unwritable.js';
import { contentIdOf, type ResumableWrite, writeResumable } from '../../client/local/write-resumable.js';

export class Destination {
  /** The relative paths that are known to be real directories. */
  readonly #directories = new Set(['.']);
  /** The inodes that hold a file of this download. A file system that ignores case may show one under a second name. */
  readonly #claimed = new Set<string>();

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
    const part = `${dirname(path)}/${temporaryName()}`;
    try {
      const fd = openSync(part, 'wx', old === undefined ? 0o666 : 0o600);
      try {
        for await (const piece of pieces) writeFileSync(fd, piece);
        if (old !== undefined) fchmodSync(fd, old.mode & 0o777);
      } finally {
        closeSync(fd);
      }
      this.#moveInto(part, path, old);
    } catch (error) {
      rmSync(part, { force: true });
      throw error instanceof CairnError ? error : unwritable(path, error);
    }
  }

  /** Like `write`, but continues what an interrupted run has left. Frees the pieces. */
  async writeLarge(
    path: string,
    old: Stats | undefined,
    pieces: AsyncIterable<Uint8Array>,
    how: Omit<ResumableWrite, 'stopResuming'>,
  ): Promise<void> {
    const temporary = await TemporaryFile.create(path, old === undefined ? 0o666 : 0o600).catch((error: unknown) => {
      throw unwritable(path, error);
    });
    const [contentId, stopResuming] = [contentIdOf(how.resumption), () => temporary.stopResuming()];
    let isInterrupted = false;
    try {
      if (contentId !== undefined) await temporary.resume(contentId);
      await writeResumable(temporary.file, pieces, { stopResuming, ...how });
      await stopResuming();
      if (old !== undefined) await temporary.file.chmod(old.mode & 0o777);
      await temporary.file.close();
      this.#moveInto(temporary.path, path, old);
    } catch (error) {
      isInterrupted = isInterruption(error);
      await temporary.file.close();
      throw error instanceof CairnError ? error : unwritable(path, error);
    } finally {
      await temporary.close(isInterrupted);
    }
  }

  #moveInto(part: string, path: string, old: Stats | undefined): void {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found !== undefined && (found.ino !== old?.ino || this.#claimed.has(inodeOf(found)))) {
      throw refusal(path, 'another file has taken its place, perhaps one whose name differs only in case');
    }
    renameSync(part, path);
    this.claim(lstatSync(path));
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
