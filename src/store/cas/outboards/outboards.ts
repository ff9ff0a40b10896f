// Outboards: the parent nodes of a blob's BLAKE3 tree, from which slices are built. For a large blob they are computed
// on first use and cached in `outboards/<64 hex>`. The files are derived data: they are not synced, may be deleted at
// any time, and are untrusted, since `SliceEncoder` verifies every parent and has wrong ones recomputed. Several
// threads may use one directory.

import { join } from 'node:path';
import { unlessCanceled } from '../../../base/async/interruptible.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { SingleFlight } from '../../../base/async/single-flight.js';
import type { BlobStore } from '../../../base/blob-store.js';
import {
  type BlobHash,
  type Digest,
  formatHash,
  hashHex,
  hashKey,
  isHashText,
  parseHash,
} from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';
import type { ByteRange } from '../../../base/range.js';
import { allParentsBytes, computeParents, type ParentsJob } from '../../../lib/blake3/slice/compute-parents.js';
import type { Parents } from '../../../lib/blake3/slice/slice-encoder.js';
import { parentBytes, SubtreeHasher } from '../../../lib/blake3/slice/subtree-hasher.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { TemporaryFiles } from '../files/temporary-files.js';
import { StoredParents } from './stored-parents.js';

export interface OpenParents extends Parents {
  close(): Promise<void>;
}

export interface OutboardsHome {
  readonly fs: FileSystem;
  /** The store's data directory. */
  readonly directory: string;
  readonly random: Random;
  /** See `SharedDeps`. Absent in the main thread. */
  readonly temporaryPrefix?: string;
}

export class Outboards {
  readonly #store: BlobStore;
  readonly #home: OutboardsHome | undefined;
  /** Files that are being built or are queued, by blob. */
  readonly #making = new SingleFlight<void>();
  readonly #files = new Semaphore(limits.outboardFilesInFlightCountMax);
  readonly #inMemory = new Semaphore(limits.outboardsInMemoryInFlightCountMax);
  /** Idle files kept open for later slices, least recently used first. */
  readonly #idle: { readonly key: string; readonly parents: StoredParents }[] = [];
  #sweeping: Promise<void> = Promise.resolve();
  #isClosed = false;

  /** Without a home, all parents are computed for every slice. */
  constructor(store: BlobStore, home?: OutboardsHome) {
    this.#store = store;
    this.#home = home;
  }

  /**
   * Opens the parents of a stored blob. The first call for a large blob reads all of it; the signal cancels only this
   * caller's wait. Fails with `corrupt` if the blob's bytes do not match its digest.
   */
  async open(digest: Digest, signal?: AbortSignal): Promise<OpenParents> {
    const home = this.#home;
    const computed = () =>
      unlessCanceled(
        this.#inMemory.run(() => this.#compute(digest)),
        signal,
      );
    if (home === undefined || digest.size <= limits.outboardlessBlobBytesMax) return computed();
    try {
      return await this.#openStored(home, digest, signal);
    } catch (error) {
      const fits = allParentsBytes(digest.size) <= limits.outboardInMemoryBytesMax;
      if (errorCode(error) === 'no_space' && fits) return computed();
      throw error;
    }
  }

  async #openStored(home: OutboardsHome, digest: Digest, signal: AbortSignal | undefined): Promise<OpenParents> {
    const key = hashKey(digest.hash);
    const at = this.#idle.findLastIndex((idle) => idle.key === key);
    const parents =
      at >= 0
        ? this.#idle.splice(at, 1)[0]!.parents
        : new StoredParents({
            fs: home.fs,
            path: pathOf(home, digest.hash),
            make: (signal) => unlessCanceled(this.#make(home, digest), signal),
          });
    await parents.open(signal);
    return {
      read: (index) => parents.read(index),
      renew: (index) => parents.renew(index),
      close: () => this.#keep(key, parents),
    };
  }

  async #keep(key: string, parents: StoredParents): Promise<void> {
    if (parents.isOpen) this.#idle.push({ key, parents });
    if (this.#isClosed || this.#idle.length > limits.idleOutboardsCountMax) await this.#idle.shift()?.parents.close();
  }

  /** Closes the idle files of a deleted blob, which would otherwise keep their disk space. */
  async forget(hash: BlobHash): Promise<void> {
    const key = hashKey(hash);
    const forgotten = this.#idle.filter((idle) => idle.key === key);
    for (const idle of forgotten) this.#idle.splice(this.#idle.indexOf(idle), 1);
    await Promise.all(forgotten.map(({ parents }) => parents.close()));
  }

  async #compute(digest: Digest): Promise<OpenParents> {
    const all = new Uint8Array(allParentsBytes(digest.size));
    const read = (index: number) => all.subarray(index * parentBytes, (index + 1) * parentBytes);
    if (all.length > 0) await this.#run(digest, async (parents, index) => all.set(parents, index * parentBytes));
    return { read, renew: async (index) => read(index), close: async () => {} };
  }

  /** Builds the file, or joins a build in flight. */
  #make(home: OutboardsHome, digest: Digest): Promise<void> {
    return this.#making.run(hashKey(digest.hash), () => this.#files.run(() => this.#makeFile(home, digest)));
  }

  async #makeFile(home: OutboardsHome, digest: Digest): Promise<void> {
    const { fs, directory, random } = home;
    const temporary = new TemporaryFiles(fs, random, directory, undefined, home.temporaryPrefix);
    const file = await temporary.create();
    const path = pathOf(home, digest.hash);
    try {
      await this.#run(digest, (parents, index) => file.write([parents], index * parentBytes));
      await file.close();
      await fs.makeDirectory(directoryOf(home));
      await fs.rename(file.path, path);
    } catch (error) {
      await temporary.remove(file);
      throw error;
    }
    // If the blob was deleted meanwhile, `remove` may have come too early.
    const [stat] = await this.#store.stat([digest.hash]);
    if (stat === undefined) await fs.remove(path);
  }

  /** Computes all parents of a blob. */
  async #run(digest: Digest, write: ParentsJob['write']): Promise<void> {
    const handle = await this.#store.open(digest.hash);
    if (handle === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(digest.hash)}`);
    handle.willRead?.({ start: 0, end: digest.size });
    const scratch = new Uint8Array(Math.min(digest.size, limits.readBytesMax));
    const read = (range: ByteRange) => {
      if (this.#isClosed) throw new CairnError('unavailable', 'the server is stopping');
      return handle.read(range, scratch);
    };
    try {
      await computeParents(await SubtreeHasher.load(), { digest, read, write });
    } finally {
      await handle.close();
    }
  }

  /** Removes the file of a deleted blob, for all threads. */
  async remove(hash: BlobHash): Promise<void> {
    await this.forget(hash);
    if (this.#home !== undefined) await this.#home.fs.remove(pathOf(this.#home, hash));
  }

  /** Starts removing the files of deleted blobs, which a crash may have left. */
  sweep(): void {
    if (this.#home === undefined) return;
    // After a failure, the next start tries again.
    this.#sweeping = this.#sweep(this.#home).catch(() => {});
  }

  async #sweep(home: OutboardsHome): Promise<void> {
    const names = (await home.fs.list(directoryOf(home))).filter(isHashText);
    for (let start = 0; start < names.length && !this.#isClosed; start += limits.batchItemsCountMax) {
      const hashes = names.slice(start, start + limits.batchItemsCountMax).map(parseHash);
      const stats = await this.#store.stat(hashes);
      for (const [at, stat] of stats.entries()) if (stat === undefined) await this.remove(hashes[at]!);
    }
  }

  /** Stops the work in flight. Call before closing the store. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#files.settled(), this.#inMemory.settled(), this.#sweeping]);
    await Promise.all(this.#idle.splice(0).map(({ parents }) => parents.close()));
  }
}

function directoryOf({ directory }: OutboardsHome): string {
  return join(directory, 'outboards');
}

function pathOf(home: OutboardsHome, hash: BlobHash): string {
  return join(directoryOf(home), hashHex(hash));
}
