// The part of a worker thread's store that does not depend on the backend. The worker hashes, compresses and spools writes.
// The main thread commits, deletes and lists. A subclass adds lookups and reads.

import { InFlight } from '../../base/async/in-flight.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, emptyDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { TurnBudget } from '../../base/node/turn-budget.js';
import type { Random } from '../../base/random.js';
import { BatchedWrites } from '../../base/store/batched-writes.js';
import type { BlobResult } from '../../base/store/blob-result.js';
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
} from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import { refuseMoreReplicas } from '../../base/store/replicas-min.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { TemporaryFiles } from './files/temporary-files.js';
import type { CommonCalls, SharedDeps } from './main-thread-store.js';
import { dropSpooled, type Spooled } from './writes/spool.js';
import { type CommitOptions, type Committer, type WriteBlobsDeps, writeBlob, writeBlobs } from './writes/write-blob.js';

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
  readonly #batchDeps: WriteBlobsDeps;
  /** By the options that the blobs of a batch share. */
  readonly #batches = new Map<string, BatchedWrites>();
  readonly #inFlight = new InFlight();
  #closing: Promise<void> | undefined;

  constructor(
    protected readonly deps: Deps,
    backend: Pick<Committer, 'takesKeyRecords' | 'packsAll'>,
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
      ...backend,
      commit: (blobs, options) => this.commit(blobs, options),
      whenStored: (hash, callback) => {
        let stop: AbortController | undefined;
        // Delay the call to the main thread, since most uploads finish first.
        const cancel = clock.after(storeLimits.sharedStoredPollMilliseconds, () => {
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
    this.#batchDeps = {
      committer: this.#committer,
      turns: new TurnBudget(storeLimits.writeSliceCountMax),
      write: (bytes, options) => this.spoolAndCommit(bytes, options),
    };
  }

  abstract stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]>;
  abstract open(hash: BlobHash): Promise<BlobHandle | undefined>;
  /** Called once, after the writes in flight have ended. */
  protected abstract closeFiles(): Promise<void>;
  /** See `TemporaryFiles`. */
  protected refuseWhenFull?(): void;

  /** Whether the store compresses blobs during their write. */
  get compresses(): boolean {
    return this.deps.shared.compresses === true;
  }

  protected refuseWhenClosed(): void {
    if (this.#closing !== undefined) throw new CairnError('unavailable', 'the store is closed');
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.refuseWhenClosed();
    refuseMoreReplicas(1, options);
    return this.#inFlight.track(this.spoolAndCommit(source, options));
  }

  protected spoolAndCommit(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    return writeBlob(this.#committer, this.#temporary, source, options);
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<BlobResult[]> {
    this.refuseWhenClosed();
    refuseMoreReplicas(1, options);
    return this.#inFlight.track(writeBlobs(this.#batchDeps, blobs, options));
  }

  /** See `Committer.commit`. */
  protected async commit(blobs: readonly Spooled[], options: CommitOptions): Promise<BlobResult[]> {
    const { collectable, packs, signal } = options;
    const [first] = blobs;
    if (first?.kind === 'large') return [await this.#commitFile(first, options)];
    const packed = blobs.filter((blob) => blob.kind === 'packed');
    if (packed.length > 1) return this.deps.mainThread.commitMany(packed, { collectable, packs, signal });
    // A single blob joins the others of this turn. Its write has started, so it need not be cancelable.
    return first?.digest.size === 0 ? [this.#committer.existed(emptyDigest)] : this.#batchOf(options).writeMany(packed);
  }

  async #commitFile(spooled: Spooled & { kind: 'large' }, { collectable, keyRecord }: CommitOptions) {
    const { digest, file, table, storedSize, isIncompressible } = spooled;
    const form = { table, storedSize, isIncompressible };
    try {
      await file.close();
      return await this.deps.mainThread.commitLarge(digest, file.path, form, { collectable, keyRecord });
    } catch (error) {
      // The main thread may refuse the commit before it has taken the file over, as it does in maintenance.
      await dropSpooled(this.#temporary, spooled);
      throw error;
    }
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
    return this.#inFlight.track(this.deps.mainThread.delete(hashes, options));
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.refuseWhenClosed();
    return this.deps.mainThread.list(options);
  }

  async usage(): Promise<StoreUsage> {
    this.refuseWhenClosed();
    return this.deps.mainThread.usage();
  }

  /** Waits for writes in flight. The main thread's store stays open. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await this.#inFlight.settled();
    await this.closeFiles();
  }
}
