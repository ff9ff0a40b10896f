// A local store as seen from a worker thread. The worker looks blobs up in the shared table, reads the store's files
// directly, and hashes and spools writes. The main thread commits, deletes, lists, and resolves the lookups that the
// table cannot. Each call sees every change that the main thread has acknowledged to any thread.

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
import { type Clock, nextTurn } from '../../base/clock.js';
import { type BlobHash, type Digest, emptyDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { checkExpected } from '../../base/expected-blob.js';
import type { KeyRecordStore } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { refuseMoreReplicas } from '../../base/replicas-min.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { diskIsFull } from '../../lib/log/disk-reserve.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { SegmentFiles } from '../../lib/log/segment-files.js';
import { BlobUses } from './encoding/blob-uses.js';
import type { ChunkSource } from './encoding/encodable-store.js';
import { openSharedLargeFile } from './files/large-files.js';
import { type BlobLocator, isEmptyBlob, openBlob, readBlobNow } from './files/open-blob.js';
import { OpenLargeFiles } from './files/open-large-files.js';
import { TemporaryFiles } from './files/temporary-files.js';
import { RecentKeyRecords } from './key-records/recent-key-records.js';
import { SharedKeyRecords } from './key-records/shared-key-records.js';
import type { MainThreadStore, SharedChange, SharedDeps } from './main-thread-store.js';
import type { BlobRow } from './rows/blob-table.js';
import { hiddenFlags, isHidden, unlessKeyRecord } from './rows/table-slot.js';
import { TableView } from './rows/table-view.js';
import { dropSpooled, type Spooled } from './writes/spool.js';
import { type Committer, writeSource } from './writes/write-source.js';

export interface SharedStoreDeps {
  readonly shared: SharedDeps;
  readonly mainThread: MainThreadStore;
  /** Calls back before the next message to the main thread, which the callback's calls then join. Default: at the end of this turn. */
  readonly beforeSend?: (callback: () => void) => void;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
}

export class SharedStore implements BlobStore {
  readonly #view: TableView;
  readonly #segments: SegmentFiles;
  readonly #openFiles: OpenLargeFiles;
  readonly #temporary: TemporaryFiles;
  readonly #locator: BlobLocator;
  readonly #committer: Committer;
  /** By the options that the blobs of a batch share. */
  readonly #batches = new Map<string, BatchedWrites>();
  readonly keyRecords: KeyRecordStore;
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #uses: BlobUses;
  #chunks: ChunkSource = { open: (hash) => openBlob(this.#locator, hash) };
  #isFull: boolean;
  #closing: Promise<void> | undefined;

  constructor(private readonly deps: SharedStoreDeps) {
    const { shared, mainThread, fs, clock, random, beforeSend = nextTurn } = deps;
    this.#view = new TableView(shared.table);
    this.#segments = new SegmentFiles(fs, shared.logDirectory);
    this.#openFiles = new OpenLargeFiles(clock);
    this.#uses = new BlobUses(shared.uses);
    this.#isFull = shared.isFull;
    const refuseWhenFull = () => {
      if (this.#isFull) throw diskIsFull();
    };
    this.#temporary = new TemporaryFiles(fs, random, shared.directory, refuseWhenFull, shared.temporaryPrefix);
    this.#locator = {
      find: (hash) => {
        const row = this.#row(hash);
        return row instanceof Promise ? row.then(unlessKeyRecord) : unlessKeyRecord(row);
      },
      openRecord: (at, lengthHint) => this.#segments.openRecord(at, lengthHint),
      openRecordNow: (at, lengthHint) => this.#segments.openRecordNow(at, lengthHint),
      openLarge: (name, expected) => openSharedLargeFile(fs, shared.directory, name, expected),
      closeLarge: (file) => file.close(),
      openFiles: this.#openFiles,
      chunks: { open: (hash) => this.#chunks.open(hash) },
      uses: this.#uses,
      // The reader must get its error even if the report to the main thread fails.
      damaged: (hash, row, error) => mainThread.damaged(hash, row, String(error)).catch(() => {}),
    };
    const keyRecordLocator = {
      ...this.#locator,
      find: (key: BlobHash) => this.#row(key),
      prefetch: (keys: readonly BlobHash[]) => this.#view.prefetch(keys),
    };
    const recent = new RecentKeyRecords(shared.recentKeyRecords);
    this.keyRecords = new SharedKeyRecords({ locator: keyRecordLocator, recent, mainThread, beforeSend, clock });
    this.#committer = {
      durability: shared.durability,
      commit: (spooled, options) => this.#commit(spooled, options),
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

  /** See `LocalStore.readChunksFrom`. */
  readChunksFrom(source: ChunkSource): void {
    this.#chunks = source;
  }

  /** Must be called with every change that the main thread broadcasts. */
  changed(change: SharedChange): void {
    switch (change.kind) {
      case 'moved':
        this.#view.moved(change.shard, change.to);
        break;
      case 'segment-removed':
        this.#openFiles.forgetSegment(change.segment);
        this.#segments.forget(change.segment);
        break;
      case 'large-blob-removed':
        // There is no need to wait until the file is closed.
        this.#openFiles.forget(change.hash).catch(() => {});
        break;
      case 'full':
        this.#isFull = change.isFull;
    }
  }

  #refuseWhenClosed(): void {
    if (this.#closing !== undefined) throw new CairnError('unavailable', 'the store is closed');
  }

  /** The row of a blob or a key record. */
  #row(hash: BlobHash): BlobRow | undefined | Promise<BlobRow | undefined> {
    this.#refuseWhenClosed();
    const row = this.#view.find(hash);
    return row === 'unknown' ? this.deps.mainThread.find([hash]).then(([found]) => found) : row;
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    const unknown: number[] = [];
    const stats = this.#view.sizesOf(hashes, hiddenFlags(options)).map((size, index): BlobStat | undefined => {
      if (typeof size === 'number') return { size };
      if (size === 'unknown') unknown.push(index);
      return size === undefined && isEmptyBlob(hashes[index]!) ? { size: 0 } : undefined;
    });
    if (unknown.length === 0) return stats;
    const rows = await this.deps.mainThread.find(unknown.map((index) => hashes[index]!));
    for (const [i, row] of rows.entries()) {
      const index = unknown[i]!;
      if (row !== undefined && !isHidden(row, options)) stats[index] = { size: row.size };
      else if (isEmptyBlob(hashes[index]!)) stats[index] = { size: 0 };
    }
    return stats;
  }

  open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#uses.touch(hash);
    return openBlob(this.#locator, hash);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const find = () => {
      this.#refuseWhenClosed();
      const row = this.#view.find(hash);
      return row === 'unknown' ? undefined : unlessKeyRecord(row);
    };
    this.#uses.touch(hash);
    return readBlobNow(this.#locator, hash, find, target);
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    return this.#tracked(this.#write(source, options));
  }

  async #write(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    if (this.#isFull) await this.deps.mainThread.checkFreeSpace();
    return writeSource(this.#committer, this.#temporary, source, options);
  }

  async #commit(spooled: Spooled, { expect, collectable }: WriteOptions): Promise<WriteResult> {
    const { mainThread } = this.deps;
    const { digest } = spooled;
    try {
      checkExpected(expect, digest);
      if (digest.size === 0) return this.#committer.existed(emptyDigest);
      if (spooled.kind === 'packed')
        return await this.#batchOf({ collectable }).write({ digest, bytes: spooled.bytes });
      await spooled.file.close();
    } catch (error) {
      await dropSpooled(this.#temporary, spooled);
      throw error;
    }
    // From here on the main thread owns the file, even if the commit fails.
    return mainThread.commitLarge(digest, spooled.file.path, spooled.checksums, { collectable });
  }

  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<(WriteResult | CairnError)[]> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    const refused = blobs.map((blob) => refusalOf(blob, options));
    const good = blobs.filter((_blob, index) => refused[index] === undefined);
    // A single blob joins the others of this turn. Its write has started, so it need not be cancelable.
    const commit = () =>
      good.length === 1 ? this.#batchOf(options).writeMany(good) : this.deps.mainThread.commitMany(good, options);
    const results = good.length === 0 ? [] : await this.#tracked(commit());
    let next = 0;
    return refused.map((refusal) => refusal ?? results[next++]!);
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
    this.#refuseWhenClosed();
    return this.#tracked(this.deps.mainThread.delete(hashes, options));
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    return this.deps.mainThread.list(options);
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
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
    await this.#openFiles.close();
    this.#segments.close();
  }
}

function refusalOf({ digest, bytes }: NamedBlob, { signal, areVerified }: WriteManyOptions): CairnError | undefined {
  try {
    throwIfCanceled(signal);
    if (!areVerified) checkExpected(digest, digestBlob(bytes));
    return undefined;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}
