// Large blobs, one per file. A file is written under `temp/`, synced, and renamed to `large/<2 hex>/<64 hex>-<8 hex>`.
// The suffix distinguishes copies of one hash, since a deleted blob can be stored again while a reader still has the
// old file. A file holds only the blob's bytes or their zstd frames, and is live only if a log record refers to it. Recovery removes the
// orphans that a crash leaves.

import { dirname, join } from 'node:path';
import { type BlobHash, hashHex, parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { Random } from '../../../base/random.js';
import type { FileSystem, OpenFile } from '../../../lib/log/file-system.js';
import { isAbsent, remakingDirectory } from '../../../lib/log/remaking-directory.js';
import { TemporaryFiles } from './temporary-files.js';

const directoryName = /^[0-9a-f]{2}$/;
const fileName = /^([0-9a-f]{64})-([0-9a-f]{8})$/;

export interface LargeFileName {
  readonly hash: BlobHash;
  /** Distinguishes this copy from others of the same hash. */
  readonly file: number;
}

export interface FileSize {
  readonly size: number;
}

function directoryOf(root: string, hex: string): string {
  return join(root, hex.slice(0, 2));
}

function pathOf(root: string, { hash, file }: LargeFileName): string {
  const hex = hashHex(hash);
  return join(directoryOf(root, hex), `${hex}-${file.toString(16).padStart(8, '0')}`);
}

async function openForReading(fs: FileSystem, path: string, expected: FileSize): Promise<OpenFile> {
  const file = await fs.open(path, 'read', { isSmall: expected.size <= storeLimits.promptFileBytesMax });
  if (file === undefined) throw new CairnError('corrupt', `${path} is missing`);
  try {
    const size = await file.size();
    if (size !== expected.size)
      throw new CairnError('corrupt', `${path} has ${size} bytes instead of ${expected.size}`);
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Opens a file outside the main thread. The file may be unlinked while it is open. */
export function openSharedLargeFile(
  fs: FileSystem,
  storeDirectory: string,
  name: LargeFileName,
  expected: FileSize,
): Promise<OpenFile> {
  return openForReading(fs, pathOf(join(storeDirectory, 'large'), name), expected);
}

export class LargeFiles {
  readonly temporary: TemporaryFiles;
  readonly #fs: FileSystem;
  readonly #random: Random;
  readonly #root: string;
  /** Open handles by path. */
  readonly #readers = new Map<string, number>();
  /** Paths to unlink when their last reader closes. */
  readonly #obsolete = new Set<string>();
  readonly #madeDirectories = new Set<string>();
  /** Whether `large/` had an entry when it was last seen. Only others remove its subdirectories. */
  #wasUsed = false;
  #hasLostDirectories = false;
  #hasOrphans = false;
  /** Directories with removals that a power failure may still undo. */
  readonly #removedFrom = new Set<string>();

  private constructor(fs: FileSystem, random: Random, directory: string, refuseWhenFull?: () => void) {
    this.#fs = fs;
    this.#random = random;
    this.#root = join(directory, 'large');
    this.temporary = new TemporaryFiles(fs, random, directory, refuseWhenFull);
  }

  /** Empties `temp/`. `refuseWhenFull` must throw while the disk is full. */
  static async open(
    fs: FileSystem,
    random: Random,
    directory: string,
    refuseWhenFull?: () => void,
  ): Promise<LargeFiles> {
    const files = new LargeFiles(fs, random, directory, refuseWhenFull);
    await files.temporary.empty();
    files.#wasUsed = (await fs.list(files.#root)).length > 0;
    return files;
  }

  /** Whether directories of `large/` have disappeared since the last call. They may have been empty. */
  async hasLostDirectories(): Promise<boolean> {
    await this.#checkEmptied();
    const hasLost = this.#hasLostDirectories;
    this.#hasLostDirectories = false;
    return hasLost;
  }

  async #checkEmptied(): Promise<void> {
    if (!this.#wasUsed || (await this.#fs.list(this.#root)).length > 0) return;
    this.#wasUsed = false;
    this.#hasLostDirectories = true;
  }

  pathOf(name: LargeFileName): string {
    return pathOf(this.#root, name);
  }

  #directoryOf(hex: string): string {
    return directoryOf(this.#root, hex);
  }

  /** Renames a temporary file into `large/`. It stays open. For a durable blob, the caller must sync it and its directory. */
  async adopt(temporary: OpenFile, hash: BlobHash): Promise<LargeFileName> {
    const name = { hash, file: new DataView(this.#random.bytes(4).buffer).getUint32(0, true) };
    const directory = this.#directoryOf(hashHex(hash));
    if (!this.#madeDirectories.has(directory)) {
      // The new directory would hide that the others are gone.
      await this.#checkEmptied();
      await this.#fs.makeDirectory(directory);
      this.#madeDirectories.add(directory);
    }
    const rename = () =>
      this.#fs.rename(temporary.path, this.pathOf(name)).catch((error: unknown) => {
        this.#hasLostDirectories ||= isAbsent(error);
        throw error;
      });
    await remakingDirectory(this.#fs, directory, rename, dirname(this.#root));
    this.#wasUsed = true;
    return name;
  }

  syncDirectory(hash: BlobHash): Promise<void> {
    return this.#fs.syncDirectory(this.#directoryOf(hashHex(hash)));
  }

  /** Makes a file durable that was adopted without being synced. */
  async sync(name: LargeFileName): Promise<void> {
    const file = await this.#fs.open(this.pathOf(name), 'write');
    if (file === undefined) return;
    try {
      await file.sync();
    } finally {
      await file.close();
    }
    await this.syncDirectory(name.hash).catch(unlessAbsent);
  }

  /** Opens a file for reading; it is not unlinked before `release`. `corrupt` when it is gone or has another size. */
  async acquire(name: LargeFileName, expected: FileSize): Promise<OpenFile> {
    const path = this.pathOf(name);
    this.#readers.set(path, (this.#readers.get(path) ?? 0) + 1);
    try {
      return await openForReading(this.#fs, path, expected);
    } catch (error) {
      await this.#forgetReader(path);
      throw error;
    }
  }

  async release(file: OpenFile): Promise<void> {
    try {
      await file.close();
    } finally {
      await this.#forgetReader(file.path);
    }
  }

  async #forgetReader(path: string): Promise<void> {
    const left = this.#readers.get(path)! - 1;
    if (left > 0) {
      this.#readers.set(path, left);
      return;
    }
    this.#readers.delete(path);
    // A failure is not the reader's concern: the next recovery removes the file.
    if (this.#obsolete.delete(path)) await this.#remove(path).catch(() => {});
  }

  async #remove(path: string): Promise<void> {
    this.#removedFrom.add(dirname(path));
    try {
      await this.#fs.remove(path);
    } catch (error) {
      this.markOrphaned();
      throw error;
    }
  }

  /** Records that there may be a file without a record, which the next recovery must remove. */
  markOrphaned(): void {
    this.#hasOrphans = true;
  }

  /** Whether the next recovery must look for orphans. Files that await their last reader count too. */
  get hasOrphans(): boolean {
    return this.#hasOrphans || this.#obsolete.size > 0;
  }

  async syncRemovals(): Promise<void> {
    for (const directory of [...this.#removedFrom]) {
      await this.#fs.syncDirectory(directory).catch(unlessAbsent);
      this.#removedFrom.delete(directory);
    }
  }

  /** Unlinks a file now, or when its last reader is done. */
  async removeWhenUnused(name: LargeFileName): Promise<void> {
    const path = this.pathOf(name);
    if (this.#readers.has(path)) this.#obsolete.add(path);
    else await this.#remove(path);
  }

  /** Lists all files for recovery, before any write. Each group has the files of one hash. */
  async *copies(): AsyncGenerator<readonly LargeFileName[]> {
    for (const prefix of await this.#fs.list(this.#root)) {
      if (!directoryName.test(prefix)) continue;
      // The killed process may have removed files without syncing the directory. A power failure would still bring them back.
      this.#removedFrom.add(join(this.#root, prefix));
      yield* Map.groupBy(await this.#namesIn(prefix), ({ hash }) => hashHex(hash)).values();
    }
  }

  async #namesIn(prefix: string): Promise<LargeFileName[]> {
    const names: LargeFileName[] = [];
    for (const entry of await this.#fs.list(join(this.#root, prefix))) {
      const parts = fileName.exec(entry);
      if (parts !== null) names.push({ hash: parseHash(parts[1]!), file: Number.parseInt(parts[2]!, 16) });
    }
    return names;
  }
}

/** A directory that is gone has nothing to sync. */
function unlessAbsent(error: unknown): void {
  if (!isAbsent(error)) throw error;
}
