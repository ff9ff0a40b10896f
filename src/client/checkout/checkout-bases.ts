// Opens the local file from which a checkout copies the unchanged chunks of a new one: the file that it replaces, or
// else the file that it was probably renamed from. Symbolic links are not followed.

import { constants, type FileHandle, open } from 'node:fs/promises';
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
  readonly #root: SafeDirectory;
  readonly #renames: RenameFinder;

  /** Keeps `root` open until `SafeDirectory.closeAll`. `removed` are the files of earlier trees that this one lacks. */
  constructor(root: SafeDirectory, removed: readonly TreeFile[]) {
    this.#root = root.retain();
    this.#renames = new RenameFinder(removed);
  }

  /** Runs the work with the base, or with undefined if there is none. */
  async use(entry: NewEntry, work: (base: FileHandle | undefined) => Promise<void>): Promise<void> {
    const path = entry.hasFile ? undefined : this.#renames.find(entry.item)?.path;
    await using own = entry.hasFile ? await openEntry(entry.directory, entry.name) : await this.openPath(path);
    await work(own);
  }

  /** Opens a path of the tree. Undefined if it is unreadable. */
  async openPath(path: string | undefined): Promise<FileHandle | undefined> {
    if (path === undefined) return undefined;
    let directory: SafeDirectory | undefined;
    try {
      directory = this.#root.openParentOf(path, false);
      return await openEntry(directory, path.slice(path.lastIndexOf('/') + 1));
    } catch {
      return undefined;
    } finally {
      directory?.release();
    }
  }
}

function openEntry(directory: SafeDirectory, name: string): Promise<FileHandle | undefined> {
  return open(entryPath(directory.path, name), readFlags).catch(() => undefined);
}
