// The part of a worker thread's store that does not depend on the backend. The worker hashes, compresses and spools writes.
// The main thread commits, deletes and lists. A subclass adds lookups and reads.

import { allDone } from '../../base/async/all-done.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { BatchedWrites } from '../../base/batched-writes.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, emptyDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { checkExpected } from '../../base/expected-blob.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { type BufferScope, withBuffers } from '../../base/node/buffer-scope.js';
import type { Random } from '../../base/random.js';
import { refuseMoreReplicas } from '../../base/replicas-min.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { takeTurn } from '../../lib/zstd/take-turn.js';
import { TemporaryFiles } from './files/temporary-files.js';
import type { CommonCalls, SharedDeps } from './main-thread-store.js';
import { compressPacked, isPackable, type PackedBlob } from './writes/packed-blob.js';
import { dropSpooled, type Spooled } from './writes/spool.js';
import { type CommitOptions, type Committer, writeBlob } from './writes/write-blob.js';

export interface WorkerStoreDeps {
  readonly shared: Pick<SharedDeps, 'directory' | 'durability' | 'temporaryPrefix'> & {
    /** False if the commit copies a spooled file, which then need not be durable. */
    readonly syncsSpools?: false;
    readonly compresses?: boolean;
  };
  readonly mainThread: CommonCalls;
  /** Calls back before the next message to the main thread, which the callback's calls then join. Default: at the end of this turn. */
  readonly beforeSend?: (callback: () => void) => void;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
}

export abstract class WorkerStore<Deps extends WorkerStoreDeps = WorkerStoreDeps> implements BlobStore {
  abstract readonly keyRecords: KeyRecordStore;
  readonly #temporary: TemporaryFiles;
  readonly #committer: Committer;
  /** By the options that the blobs of a batch share. */
  readonly #batches = new Map<string, BatchedWrites>();
  readonly #inFlight = new Set<Promise<unknown>>();
  #closing: Promise<void> | undefined;

  /** `takesKeyRecords` is as in `Committer`. */
  constructor(
    protected readonly deps: Deps,
    takesKeyRecords = false,
  ) {
    const { shared, mainThread, fs, clock, random } = deps;
    this.#temporary = new TemporaryFiles(
      fs,
      random,
      shared.directory,
      () => this.refuseWhenFull?.(),
      shared.temporaryPrefix,
    );
    this.#committer = {
      durability: shared.syncsSpools === false ? 'memory' : shared.durability,
      compresses: shared.compresses,
      takesKeyRecords,
      commit: (spooled, options) => this.commit(spooled, options),
      whenStored: (hash, callback) => {
        let stop: AbortController | undefined;
        // Delay the call to the main thread, since most uploads finish first.
        const cancel = clock.after(limits.sharedStoredPollMilliseconds, () => {
          stop = new AbortController();
          const { signal } = stop;
          // If the call fails, the write just continues with its own upload.
          mainThread.stored(hash, signal).then(
            (stored) => stored && !signal.aborted && callback(stored),
            () => {},
          );
        });
        return () => {
          cancel();
          stop?.abort();
        };
      },
      existed: (digest) => ({ digest, existed: true, durability: shared.durability }),
    };
  }

  abstract stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]>;
  abstract open(hash: BlobHash): Promise<BlobHandle | undefined>;
  /** Called once, after the writes in flight have ended. */
  protected abstract closeFiles(): Promise<void>;
  /** See `TemporaryFiles`. */
  protected refuseWhenFull?(): void;

  protected refuseWhenClosed(): void {
    if (this.#closing !== undefined) throw new CairnError('unavailable', 'the store is closed');
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.refuseWhenClosed();
    refuseMoreReplicas(1, options);
    return this.#tracked(this.spoolAndCommit(source, options));
  }

  protected spoolAndCommit(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    return writeBlob(this.#committer, this.#temporary, source, options);
  }

  protected async commit(spooled: Spooled, { collectable, keyRecord }: CommitOptions): Promise<WriteResult> {
    const { mainThread, shared } = this.deps;
    const { digest } = spooled;
    try {
      if (digest.size === 0) return this.#committer.existed(emptyDigest);
      if (spooled.kind === 'packed') {
        const batch = this.#batchOf({ collectable });
        if (!shared.compresses) return await batch.write(spooled);
        return await withBuffers((buffers) => batch.write(compressPacked(spooled, buffers)));
      }
      await spooled.file.close();
    } catch (error) {
      await dropSpooled(this.#temporary, spooled);
      throw error;
    }
    // From here on the main thread owns the file, even if the commit fails.
    const { file, table, storedSize, isIncompressible } = spooled;
    return mainThread.commitLarge(
      digest,
      file.path,
      { table, storedSize, isIncompressible },
      { collectable, keyRecord },
    );
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<(WriteResult | CairnError)[]> {
    this.refuseWhenClosed();
    refuseMoreReplicas(1, options);
    const refused = blobs.map((blob) => refusalOf(blob, options));
    const good = blobs.filter((_blob, index) => refused[index] === undefined);
    const { compresses } = this.deps.shared;
    const results = await this.#tracked(
      compresses
        ? withBuffers((buffers) => this.#compressMany(good, options, buffers))
        : this.#commitMany(good, options),
    );
    let next = 0;
    return refused.map((refusal) => refusal ?? results[next++]!);
  }

  #commitMany(blobs: readonly PackedBlob[], options: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (blobs.length === 0) return Promise.resolve([]);
    // A single blob joins the others of this turn. Its write has started, so it need not be cancelable.
    return blobs.length === 1
      ? this.#batchOf(options).writeMany(blobs)
      : this.deps.mainThread.commitMany(blobs, options);
  }

  /** Like `#commitMany`, but leaves no compression to the main thread. */
  async #compressMany(
    blobs: readonly NamedBlob[],
    options: WriteManyOptions,
    buffers: BufferScope,
  ): Promise<(WriteResult | CairnError)[]> {
    const { packs, collectable, signal } = options;
    const packed: PackedBlob[] = [];
    for (const blob of blobs.filter((blob) => isPackable(blob, packs))) {
      if (packed.length > 0) await takeTurn(blob.bytes.length);
      packed.push(compressPacked(blob, buffers));
    }
    const committing = this.#commitMany(packed, options);
    if (packed.length === blobs.length) return committing;
    let next = 0;
    const resultOf = async (blob: NamedBlob) => {
      if (!isPackable(blob, packs)) {
        return this.spoolAndCommit(blob.bytes, { expect: blob.digest, collectable, signal }).catch(asRefusal);
      }
      const index = next++;
      return (await committing)[index]!;
    };
    return allDone(blobs.map(resultOf));
  }

  #batchOf({ collectable, packs }: WriteManyOptions): BatchedWrites {
    const key = `${collectable} ${packs}`;
    let batch = this.#batches.get(key);
    if (batch === undefined) {
      const { mainThread } = this.deps;
      batch = new BatchedWrites((blobs) => mainThread.commitMany(blobs, { collectable, packs }), this.deps.beforeSend);
      this.#batches.set(key, batch);
    }
    return batch;
  }

  async delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    this.refuseWhenClosed();
    return this.#tracked(this.deps.mainThread.delete(hashes, options));
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.refuseWhenClosed();
    return this.deps.mainThread.list(options);
  }

  async usage(): Promise<StoreUsage> {
    this.refuseWhenClosed();
    return this.deps.mainThread.usage();
  }

  async #tracked<T>(writing: Promise<T>): Promise<T> {
    this.#inFlight.add(writing);
    try {
      return await writing;
    } finally {
      this.#inFlight.delete(writing);
    }
  }

  /** Waits for writes in flight. The main thread's store stays open. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.allSettled([...this.#inFlight]);
    await this.closeFiles();
  }
}

function refusalOf({ digest, bytes }: NamedBlob, { signal, areVerified }: WriteManyOptions): CairnError | undefined {
  try {
    throwIfCanceled(signal);
    if (!areVerified) checkExpected(digest, digestBlob(bytes));
    return undefined;
  } catch (error) {
    return asRefusal(error);
  }
}

function asRefusal(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}
