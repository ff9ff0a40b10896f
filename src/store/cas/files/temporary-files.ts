// Files of uploads in flight. Their names are random, so several threads can create files in the same directory. A worker begins its
// names with a prefix, so that the main thread can remove its files if it dies.

import { dirname, join } from 'node:path';
import { type Random, uniqueName } from '../../../base/random.js';
import type { FileSystem, OpenFile } from '../../../lib/log/file-system.js';
import { remakingDirectory } from '../../../lib/log/remaking-directory.js';

export class TemporaryFiles {
  readonly storeDirectory: string;
  readonly #fs: FileSystem;
  readonly #random: Random;
  readonly #directory: string;
  readonly #prefix: string;
  /** Must be called before each write to a temporary file. Throws while the disk is full. */
  readonly refuseWhenFull: () => void;

  constructor(
    fs: FileSystem,
    random: Random,
    storeDirectory: string,
    refuseWhenFull: () => void = () => {},
    prefix = '',
  ) {
    this.refuseWhenFull = refuseWhenFull;
    this.storeDirectory = storeDirectory;
    this.#fs = fs;
    this.#random = random;
    this.#directory = join(storeDirectory, 'temp');
    this.#prefix = prefix;
  }

  /** Removes the files of an earlier run's unfinished writes. */
  async empty(): Promise<void> {
    await this.#fs.removeDirectory(this.#directory);
    await this.#fs.makeDirectory(this.#directory);
  }

  /** Removes the files of a thread that has ended. */
  async removeWithPrefix(prefix: string): Promise<void> {
    for (const name of await this.#fs.list(this.#directory)) {
      if (name.startsWith(prefix)) await this.#fs.remove(join(this.#directory, name));
    }
  }

  create(): Promise<OpenFile> {
    const path = join(this.#directory, this.#prefix + uniqueName(this.#random));
    return remakingDirectory(this.#fs, this.#directory, () => this.#fs.create(path));
  }

  /** Closes the file and renames it, without a sync. */
  async move(file: OpenFile, path: string): Promise<void> {
    await file.close();
    await this.#fs.makeDirectory(dirname(path));
    await this.#fs.rename(file.path, path);
  }

  async remove(file: OpenFile): Promise<void> {
    try {
      await file.close();
    } finally {
      await this.#fs.remove(file.path);
    }
  }
}
