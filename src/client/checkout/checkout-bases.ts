// Opens the local file from which a checkout copies the unchanged chunks of a new one: the file that it replaces, or
// else the file that it was probably renamed from. Symbolic links are not followed.

import { constants, type FileHandle, open } from 'node:fs/promises';
import { limits } from '../../base/limits.js';
import { RenameFinder, type TreeFile } from '../local/rename-finder.js';
import { entryPath, type SafeDirectory } from './safe-directory.js';

const readFlags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

export interface NewEntry {
  readonly item: TreeFile;
  readonly directory: SafeDirectory;
  readonly name: string;
  /** Whether a regular file has that name now. */
  readonly hasFile: boolean;
}

export class CheckoutBases {
  readonly #root: SafeDirectory | undefined;
  #renames: RenameFinder | undefined;
  /** Removed files by path, opened before the checkout deletes them. */
  readonly #opened = new Map<string, FileHandle>();

  /** Keeps `root` open until `SafeDirectory.closeAll`. */
  constructor(root: SafeDirectory | undefined) {
    this.#root = root?.retain();
  }

  /** Call before the first change, with the files of earlier trees that this one lacks. */
  async begin(removed: readonly TreeFile[], willDelete: boolean): Promise<void> {
    this.#renames = new RenameFinder(removed);
    if (!willDelete) return;
    for (const { path } of this.#renames.removed.slice(0, limits.renamedFilesOpenCountMax)) {
      const file = await this.#openPath(path);
      if (file !== undefined) this.#opened.set(path, file);
    }
  }

  /** Runs the work with the base, or with undefined if there is none. */
  async use(entry: NewEntry, work: (base: FileHandle | undefined) => Promise<void>): Promise<void> {
    const path = entry.hasFile ? undefined : this.#renames?.find(entry.item)?.path;
    const shared = path === undefined ? undefined : this.#opened.get(path);
    if (shared !== undefined) return work(shared);
    const own = entry.hasFile ? await openEntry(entry.directory, entry.name) : await this.#openPath(path);
    try {
      await work(own);
    } finally {
      await own?.close();
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#opened.values()].map((file) => file.close()));
  }

  async #openPath(path: string | undefined): Promise<FileHandle | undefined> {
    if (path === undefined || this.#root === undefined) return undefined;
    const names = path.split('/');
    let directory = this.#root.retain();
    try {
      for (const name of names.slice(0, -1)) {
        const child = directory.openChild(name);
        directory.release();
        directory = child;
      }
      return await openEntry(directory, names.at(-1)!);
    } catch {
      return undefined;
    } finally {
      directory.release();
    }
  }
}

function openEntry(directory: SafeDirectory, name: string): Promise<FileHandle | undefined> {
  return open(entryPath(directory.path, name), readFlags).catch(() => undefined);
}
