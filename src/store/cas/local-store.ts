// The blob store on the local disk. The log is the source of truth, and the catalog indexes it. A write is spooled,
// then committed. After a failed sync the disk's contents are unknown, so the store refuses writes but keeps serving
// reads. Key records share the catalog with blobs, but are invisible to blob operations.

import { InFlight } from '../../base/async/in-flight.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, toDigest } from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { filesAreDisplaced } from '../../base/monitoring/file-watch.js';
import { TurnBudget } from '../../base/node/turn-budget.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobPage, PageOptions } from '../../base/store/blob-page.js';
import type { BlobResult } from '../../base/store/blob-result.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  OpenOptions,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { storeUsage } from '../../base/store/blob-store.js';
import { refuseMoreReplicas } from '../../base/store/replicas-min.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { LogPosition } from '../../lib/log/record.js';
import { BlobDeletions, type BlobDeletionsDeps } from './blob-deletions.js';
import { BlobPaths } from './blob-paths.js';
import type { Compactor, Effort } from './compactor.js';
import type { ChunkSource } from './encoding/encodable-store.js';
import type { Exemptions } from './exempt-blobs.js';
import { type BlobLocator, isEmptyBlob, openBlob } from './files/open-blob.js';
import { readBlobNow, readBlobRangeNow } from './files/read-now.js';
import { LocalKeyRecords } from './key-records/local-key-records.js';
import type { RecentKeyRecords } from './key-records/recent-key-records.js';
import { LocalEncodings } from './local-encodings.js';
import type { LogLoss } from './log-loss.js';
import type { SharedChange, StoreShare } from './main-thread-store.js';
import { type ConfirmChunks, confirmFiles, sampleFiles } from './missing-files.js';
import { liftQuarantine, quarantine, quarantineUnreadable, recordLoss } from './quarantine.js';
import type { BlobRow, ShardBuffer } from './rows/blob-table.js';
import type { CatalogListOptions } from './rows/catalog-listing.js';
import { tablePage } from './rows/table-pages.js';
import { isHidden, unlessKeyRecord } from './rows/table-slot.js';
import { serveThreads } from './serve-threads.js';
import type { SpaceGate } from './space-gate.js';
import type { StoreReport } from './store-report.js';
import { type BlobCondition, isIntactNow, type OnRead, verifyBlob, verifyRecord } from './verify-blob.js';
import { BlobCommits, type BlobCommitsDeps } from './writes/blob-commits.js';
import type { CommitQueue } from './writes/commit-queue.js';
import { CopyChecks } from './writes/copy-checks.js';
import { type Committer, type WriteBlobsDeps, writeBlob, writeBlobs } from './writes/write-blob.js';

export interface LocalStoreDeps extends BlobCommitsDeps, BlobDeletionsDeps {
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly directory: string;
  readonly logDirectory: string;
  readonly report: StoreReport;
  readonly loss: LogLoss;
  /** See `LocalStoreOptions`. */
  readonly isOnlyCopy: boolean;
  readonly recentKeyRecords: RecentKeyRecords;
  /** The store id in the file `CAIRN`. */
  readonly id: string;
  /** Whether files have left their paths: see `FileWatch`. */
  readonly isDisplaced: () => boolean;
  /** Runs a round of background maintenance now. */
  readonly keepUp: (effort?: Effort) => Promise<void>;
  readonly compactor: Compactor;
  /** Undefined in a cache, whose writes wait for its quota. */
  readonly gate: SpaceGate | undefined;
  /** Stops background work and releases the store's resources, after the last write. */
  readonly shutDown: () => Promise<void>;
}

export class LocalStore implements BlobStore {
  readonly keyRecords: LocalKeyRecords;
  readonly encodings: LocalEncodings;
  readonly paths: BlobPaths;
  /** Throws while a layer above this store refuses writes, as in maintenance. */
  refuseUploads = () => {};
  readonly #commits: BlobCommits;
  readonly #copies: CopyChecks;
  readonly #deletions: BlobDeletions;
  readonly #writes = new InFlight();
  readonly #locator: BlobLocator;
  readonly #committer: Committer;
  readonly #batchDeps: WriteBlobsDeps;
  #chunks: ChunkSource = { open: (hash, options) => openBlob(this.#locator, hash, options) };
  #confirmChunks: ConfirmChunks | undefined;
  #sharesCount = 0;
  #closing: Promise<void> | undefined;

  constructor(private readonly deps: LocalStoreDeps) {
    const { log, catalog, files, openFiles, uses } = deps;
    this.#copies = new CopyChecks({ clock: deps.clock, verify: (hash, onRead) => this.verify(hash, onRead) });
    this.#commits = new BlobCommits(
      deps,
      {
        confirmFile: (hash) => confirmFiles(deps, [hash], this.#chunks, this.#confirmChunks),
        isIntactNow: (hash) => isIntactNow(this, hash),
        check: (hash, size) => this.#copies.check(hash, size),
      },
      (keyRecord) => this.keyRecords.write([keyRecord]),
    );
    this.#deletions = new BlobDeletions(deps, this.commits);
    this.#locator = {
      find: (hash) => this.#findBlob(hash),
      openRecord: (at, lengthHint, ahead) => log.openRecord(at, lengthHint, ahead),
      openRecordNow: (at, lengthHint, scratch) => log.openRecordNow(at, lengthHint, scratch),
      openLarge: (name, expected) => files.acquire(name, expected),
      closeLarge: (file) => files.release(file),
      openFiles,
      chunks: { open: (hash, options) => this.#chunks.open(hash, options) },
      uses,
      damaged: (hash, row, error) => this.#quarantine(hash, row, error),
    };
    deps.compactor.onDamage = (segment) => quarantineUnreadable(deps, segment, this.#locator.damaged);
    const rewriting = {
      ...deps,
      commits: this.#commits,
      locator: this.#locator,
      run: <T>(change: () => Promise<T>) => {
        this.#refuseWhenClosed();
        return this.#writes.track(change());
      },
    };
    this.encodings = new LocalEncodings(rewriting);
    this.paths = new BlobPaths({
      ...rewriting,
      checkFreeSpace: (write) => this.#checkFreeSpace(write),
      confirm: (hash) => this.#confirmFiles([hash]),
    });
    this.#committer = {
      durability: deps.durability,
      compresses: deps.compresses,
      takesKeyRecords: true,
      commit: (blobs, options) => this.#commit(blobs, options),
      whenStored: (hash, callback) => this.#whenStored(hash, callback),
      existed: (digest) => this.#commits.result(digest, true),
    };
    this.#batchDeps = {
      committer: this.#committer,
      turns: new TurnBudget(storeLimits.writeSliceCountMax),
      write: (bytes, options) => this.#write(bytes, options),
    };
    this.keyRecords = new LocalKeyRecords({
      ...deps,
      commits: this.commits,
      locator: {
        ...this.#locator,
        prefetch: (keys) => deps.catalog.prefetch(keys),
        find: (key) => {
          this.#refuseWhenClosed();
          return catalog.find(key);
        },
      },
      run: (write) => {
        this.#refuseWhenClosed();
        return this.#writes.track(write());
      },
      deleteRows: (keys, exemptions) => this.#delete(keys, exemptions),
    });
  }

  /** Serializes commits of a blob with its compaction. */
  get commits(): CommitQueue {
    return this.deps.queue;
  }

  /** Makes the next record the first of a new segment. */
  rollLog(): void {
    this.deps.log.roll();
  }

  get gate(): SpaceGate | undefined {
    return this.deps.gate;
  }

  /** For a replica, whose chunked blobs may have their chunks on other nodes. */
  readChunksFrom(source: ChunkSource): void {
    this.#chunks = source;
  }

  /** For a replica, whose chunked records may outlive their claims. */
  confirmChunksWith(confirm: ConfirmChunks): void {
    this.#confirmChunks = confirm;
  }

  #refuseWhenClosed(): void {
    if (this.#closing !== undefined) throw new CairnError('unavailable', 'the store is closed');
  }

  #findBlob(hash: BlobHash): BlobRow | undefined {
    this.#refuseWhenClosed();
    return unlessKeyRecord(this.deps.catalog.find(hash));
  }

  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    // The caller would take the result as a guarantee, and skip its upload.
    if ((options.intent === 'keep' || options.precedesWrite) && this.deps.isDisplaced()) throw filesAreDisplaced();
    const unverified = options.precedesWrite || options.verifies ? await this.#confirmCopies(hashes, options) : [];
    const stats = await this.deps.catalog.stat(hashes, options);
    for (const index of unverified) stats[index] = undefined;
    for (let index = 0; index < stats.length; index++) {
      if (stats[index] === undefined && isEmptyBlob(hashes[index]!)) stats[index] = { size: 0 };
    }
    return stats;
  }

  open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    if (!options?.isBackground) this.deps.uses.touch(hash);
    return openBlob(this.#locator, hash, options);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.deps.uses.touch(hash);
    return readBlobNow(this.deps.log, hash, () => this.#findBlob(hash), target);
  }

  readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    this.deps.uses.touch(digest.hash);
    return readBlobRangeNow(this.deps.log, digest, () => this.#findBlob(digest.hash), range, scratch);
  }

  async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    this.deps.syncFailure.refuseWrites();
    return this.#writes.track(this.#write(source, options));
  }

  /** Makes `close` wait for the write. */
  async writeMany(blobs: readonly NamedBlob[], options: WriteManyOptions = {}): Promise<BlobResult[]> {
    this.#refuseWhenClosed();
    refuseMoreReplicas(1, options);
    return this.#writes.track(this.#checkFreeSpace(() => writeBlobs(this.#batchDeps, blobs, options)));
  }

  #write(source: BlobSource, options: WriteOptions): Promise<WriteResult> {
    // Eviction waits for the commit, so that an upload that fails or is a duplicate evicts nothing.
    return this.#checkFreeSpace(() => writeBlob(this.#committer, this.deps.files.temporary, source, options));
  }

  async #commit(...[blobs, options]: Parameters<BlobCommits['commit']>): Promise<BlobResult[]> {
    // A file is on the disk already, so it only hastens the next measurement.
    const bytes = blobs.reduce((sum, { digest }) => sum + Math.min(digest.size, storeLimits.admissionStepBytes), 0);
    const { gate } = this.deps;
    const admitting = gate?.admit(bytes);
    if (admitting !== undefined) await admitting;
    const results = await this.#commits.commit(blobs, options);
    if (results.some((result) => result instanceof CairnError && result.code === 'no_space')) gate?.forgetFreeSpace();
    return results;
  }

  /** Before the write, checks whether a full disk has free space again, or can get some. */
  #checkFreeSpace<T>(write: () => Promise<T>): Promise<T> {
    const { reserve, gate } = this.deps;
    return reserve.isFull ? (gate?.makeFree(0) ?? reserve.refill()).then(write) : write();
  }

  #whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void {
    this.deps.quota?.want(hash);
    const { catalog, syncFailure } = this.deps;
    const stopWaiting = this.commits.whenStored(hash, callback);
    let isWaiting = true;
    const isKept = (row: BlobRow | undefined): row is BlobRow =>
      row !== undefined && !isHidden(row, { intent: 'keep' });
    const reportIfStored = () => {
      const row = isWaiting && !syncFailure.isSet ? catalog.find(hash) : undefined;
      if (isKept(row)) callback(toDigest(hash, row.size));
    };
    const reportIfIntact = async ({ size }: BlobRow) => {
      await this.#confirmFiles([hash]);
      if (await this.#copies.check(hash, size).result) reportIfStored();
    };
    const row = catalog.find(hash);
    if (isKept(row)) {
      if (isIntactNow(this, hash)) reportIfStored();
      // If the check fails, the upload continues.
      else reportIfIntact(row).catch(() => {});
    }
    return () => {
      isWaiting = false;
      stopWaiting();
    };
  }

  /** See `MainThreadStore.confirmCopies`. */
  async #confirmCopies(hashes: readonly BlobHash[], options: StatOptions): Promise<number[]> {
    await this.#confirmFiles(hashes);
    if (!options.verifies) return [];
    const checks = hashes.map((hash) => {
      const row = this.deps.catalog.find(hash);
      if (row === undefined || isHidden(row, options) || (hashes.length === 1 && isIntactNow(this, hash))) return true;
      const { result, resultInTime } = this.#copies.check(hash, row.size);
      // An upload that would be refused, or make a cache evict, has to wait for a slow check.
      return resultInTime.then(async (isIntact) => isIntact ?? (!(await this.#takesUpload(row.size)) && result));
    });
    return (await Promise.all(checks)).flatMap((hasPassed, index) => (hasPassed ? [] : index));
  }

  async #takesUpload(size: number): Promise<boolean> {
    try {
      this.refuseUploads();
    } catch {
      return false;
    }
    return this.deps.quota?.hasSpace(size) !== false && size <= (await this.deps.reserve.headroomBytes());
  }

  #confirmFiles(hashes: readonly BlobHash[]): Promise<unknown> | undefined {
    const confirming = confirmFiles(this.deps, hashes, this.#chunks, this.#confirmChunks);
    return confirming && this.#writes.track(confirming);
  }

  async #quarantine(hash: BlobHash, copy: LogPosition, err: unknown): Promise<void> {
    if (this.#closing !== undefined) return;
    const reporting = this.deps.isOnlyCopy ? recordLoss(this.deps, hash, copy) : undefined;
    await this.#writes.track(Promise.all([reporting, quarantine(this.deps, hash, copy, err)]));
    if (this.deps.quota === undefined) return;
    // No scan lists a damaged key record, so in a cache it would pin its segment. The caller may be a commit of the key,
    // for which the delete waits.
    this.#delete([hash], { isExempt: ({ keyRecord, damaged }) => !keyRecord || !damaged }).catch((err: unknown) =>
      this.deps.report('warn', 'deleting a damaged key record failed', { err }),
    );
  }

  /** Describes how the log has lost records, until `acceptLoss`. */
  get loss(): string | undefined {
    return this.deps.loss.pending?.what;
  }

  /** Takes the log for complete again, and compacts its damaged segments. */
  async acceptLoss(): Promise<void> {
    if (this.loss === undefined) return;
    this.#refuseWhenClosed();
    const { loss, log, keepUp, report } = this.deps;
    await this.#writes.track(loss.accept());
    await keepUp('thorough');
    if (this.#closing !== undefined) return;
    const recording = this.#writes.track(loss.recordLeft(log.segments().map(({ id }) => id)));
    await recording.catch((err: unknown) => report('warn', 'recording the remaining log segments failed', { err }));
  }

  delete(hashes: readonly BlobHash[], { collectableOnly, isHeld }: DeleteOptions = {}): Promise<boolean[]> {
    const isExempt = ({ keyRecord, collectable }: BlobRow) =>
      keyRecord === true || (collectableOnly === true && !collectable);
    return this.#delete(hashes, { isExempt, isHeld });
  }

  /** Deletes those of the blobs that are standalone and that the quota does not protect. */
  evict(hashes: readonly BlobHash[]): Promise<boolean[]> {
    const isExempt = ({ keyRecord, collectable }: BlobRow) => keyRecord === true || collectable !== undefined;
    return this.#delete(hashes, { isExempt, isHeld: (hash) => this.deps.quota?.isWanted(hash) === true });
  }

  /** Deletes those of the blobs that are still damaged when their turn comes. */
  deleteDamaged(hashes: readonly BlobHash[]): Promise<boolean[]> {
    return this.#delete(hashes, { isExempt: ({ keyRecord, damaged }) => keyRecord === true || !damaged });
  }

  /** Checks a few large blobs, and all of them if one lacks its file. Quarantines those. */
  async findMissingFiles(): Promise<void> {
    this.#refuseWhenClosed();
    await this.#writes.track(sampleFiles(this.deps));
  }

  async #delete(hashes: readonly BlobHash[], exemptions: Exemptions): Promise<boolean[]> {
    this.#refuseWhenClosed();
    this.deps.syncFailure.refuseWrites();
    return this.#writes.track(this.#deletions.delete(hashes, exemptions));
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    assert(options.limit > 0, 'the limit is positive');
    return this.deps.catalog.list(options);
  }

  pageNow(options: PageOptions): BlobPage | undefined {
    this.#refuseWhenClosed();
    const { catalog } = this.deps;
    return catalog.isInMemory ? tablePage(catalog.table, options) : undefined;
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    const { blobs, logicalBytes, storedBytes } = this.deps.catalog.usage;
    const { deadBytes, stuckBytes } = this.deps.compactor;
    return storeUsage(blobs, logicalBytes, storedBytes, deadBytes + stuckBytes, stuckBytes);
  }

  /** The number of blobs that are known to be damaged, and were neither stored again nor deleted since. */
  get damagedCount(): number {
    return this.deps.catalog.usage.damaged;
  }

  /** The blobs that `damagedCount` counts, in order of hash. Reads the index up to `end`, or else all of it. */
  async listDamaged(options: ListOptions & Pick<CatalogListOptions, 'end'>): Promise<Digest[]> {
    this.#refuseWhenClosed();
    return this.deps.catalog.list({ ...options, damagedOnly: true });
  }

  /** Reads a whole blob and verifies its hash. Bypasses the open-file cache. An intact blob leaves its quarantine. */
  async verify(hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
    const { openFiles } = this.deps;
    const apart: BlobLocator['openFiles'] = {
      find: () => undefined,
      add: (file, row, _isCurrent, damaged) => openFiles.add(file, row, false, damaged),
    };
    const row = this.damagedCount > 0 ? this.#findBlob(hash) : undefined;
    const condition = await verifyBlob({ ...this.#locator, openFiles: apart }, hash, onRead);
    if (condition === 'whole' && row?.damaged)
      await this.#writes.track(liftQuarantine(this.deps, this.#commits, hash, row));
    return condition;
  }

  /** Like `verify`, for a walk over all blobs: a chunked blob has only its record to verify. */
  async scrub(hash: BlobHash, onRead: OnRead): Promise<BlobCondition> {
    if (this.#findBlob(hash)?.encoding !== 'chunked') return this.verify(hash, onRead);
    await onRead(0);
    return verifyRecord(this.#locator, hash);
  }

  /** The stored size of all blobs and key records. */
  get liveBytes(): number {
    const { storedBytes, keyRecordBytes } = this.deps.catalog.usage;
    return storedBytes + keyRecordBytes;
  }

  /** Whether the blob exists, damaged or not. */
  has(hash: BlobHash): boolean {
    return isEmptyBlob(hash) || unlessKeyRecord(this.deps.catalog.find(hash)) !== undefined;
  }

  /** The bytes of the log that no row points to. */
  deadBytes(): number {
    const { log, catalog } = this.deps;
    return log.segments().reduce((sum, { id, bytes }) => sum + bytes - catalog.usage.blobBytes(id), 0);
  }

  reclaimableBytes(): number {
    return this.deps.compactor.reclaimableBytes;
  }

  /** Includes the files that await their commit or their removal, because a cache has made space for them already. */
  async diskHeadroomBytes(): Promise<number> {
    const { lagging, reserve } = this.deps;
    return this.#commits.arrivingBytes + lagging.obsoleteBytes + (await reserve.headroomBytes());
  }

  /** Reclaims the space of deleted blobs, where that is worthwhile. */
  compact(): Promise<void> {
    return this.deps.keepUp();
  }

  /** Releases the disk reserve for writes that cannot wait. */
  makeSpace(): Promise<void> {
    return this.deps.reserve.lendToDatabase();
  }

  /** Increases whenever a blob is deleted or found damaged. While it is unchanged, no blob has disappeared. */
  get deletedCount(): number {
    return this.deps.catalog.deletedCount;
  }

  /** Changes with every record of the log. Unlike `generation`, it is comparable after the store is closed or opened again. */
  get position(): string {
    const { id, log } = this.deps;
    return `${id} ${log.end.segment} ${log.end.offset}`;
  }

  /** While this stays the same, so do all blobs and key records. Comparable only until the store is closed. */
  get generation(): string {
    const { log, catalog } = this.deps;
    // A delete hides its blob before it writes to the log, and restores the row if that write fails.
    return [log.end.segment, log.end.offset, catalog.deletedCount, catalog.usage.rows].join();
  }

  /** `onChange` gets every change that concerns readers of the store's files. */
  watch(onChange: (change: SharedChange) => void): () => void {
    return this.deps.watchers.add(onChange);
  }

  /** Shares the store with another thread of this process. `onChange` gets every change that the thread must know of. */
  share(onChange: (change: SharedChange) => void): StoreShare {
    const { catalog, directory, logDirectory, durability, reserve, files, uses } = this.deps;
    const stopWatching = this.watch(onChange);
    const onMove = (shard: number, to: ShardBuffer) => onChange({ kind: 'moved', shard, to });
    const table = catalog.table.share(onMove);
    const temporaryPrefix = `thread${++this.#sharesCount}-`;
    const commits = new Set<Promise<unknown>>();
    const counted = <T>(commit: Promise<T>) => {
      const forget = () => commits.delete(commit);
      commits.add(commit);
      commit.then(forget, forget);
      return commit;
    };
    const mainThread = serveThreads({
      ...this.deps,
      store: this,
      keyRecords: this.keyRecords,
      refuseWhenClosed: () => this.#refuseWhenClosed(),
      commit: (blobs, options) =>
        counted(this.#writes.track(this.#checkFreeSpace(async () => this.#commit(await blobs(), options)))),
      whenStored: (hash, callback) => this.#whenStored(hash, callback),
      confirmCopies: (hashes, options) => this.#confirmCopies(hashes, options),
      damaged: (hash, copy, error) => this.#quarantine(hash, copy, error),
    });
    return {
      deps: {
        directory,
        logDirectory,
        durability,
        compresses: this.deps.compresses,
        table,
        isFull: reserve.isFull,
        displaced: this.deps.isDisplaced() ? this.deps.log.descriptors() : undefined,
        temporaryPrefix,
        uses: uses.shared,
        recentKeyRecords: this.deps.recentKeyRecords.memory,
      },
      mainThread,
      async end() {
        stopWatching();
        catalog.table.unshare(onMove);
        await Promise.allSettled([...commits]);
        await files.temporary.removeWithPrefix(temporaryPrefix);
      },
    };
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.deps.gate?.close();
    await Promise.allSettled([this.#copies.close(), this.#writes.settled()]);
    await this.deps.openFiles.close();
    await this.deps.shutDown();
  }
}
