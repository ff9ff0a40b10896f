// A `BlobStore` over an object store and the metadata, shared by any number of nodes. The local disk holds only a read
// cache, a rebuildable index and spooled uploads. Calls run in the node's current session. If that expires, calls in
// flight fail with `unavailable`, and new calls wait while the node opens another session.

import { backoff } from '../../base/async/backoff.js';
import { InFlight } from '../../base/async/in-flight.js';
import { Listeners } from '../../base/async/listeners.js';
import { sleep } from '../../base/clock.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import type { ByteRange } from '../../base/range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  ChunkAt,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  OpenOptions,
  Prefetch,
  StatOptions,
  StoreUsage,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import type { DeletionCause } from '../../base/store/deletion-cause.js';
import type { ListableKeyRecords, LocalKeyRecordStore } from '../../base/store/key-record-store.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { Scrubbed, ScrubOptions } from '../cas/scrub/scrubber.js';
import { BucketEncodings } from './bucket-encodings.js';
import type { PreparedDelete } from './delete/deletions.js';
import { type Difference, noDifference } from './format/commit-log-rows.js';
import { LiveSession, type LiveSessionDeps } from './live-session.js';
import type { Inventory } from './maintenance/inventory.js';
import type { RebuildOptions, Rebuilt } from './maintenance/rebuilder.js';
import type { CheckOptions } from './maintenance/session-maintenance.js';
import type { UnreadableList } from './maintenance/unreadable-blobs.js';
import type { CacheReads } from './read-cache/object-cache.js';
import { type BucketShare, shareBucket } from './workers/share-bucket.js';

export interface BucketStoreDeps extends Omit<LiveSessionDeps, 'onKeyRecord' | 'onBlobDeleted' | 'encodings'> {
  readonly fs: FileSystem;
  /** No other process may use it. */
  readonly directory: string;
  /** Releases the store's resources after the last session. */
  readonly shutDown: () => Promise<void>;
}

type BucketKeyRecords = Omit<ListableKeyRecords, 'list'> & Pick<LocalKeyRecordStore, 'list' | 'drop'>;

export class BucketStore implements BlobStore {
  readonly keyRecords: BucketKeyRecords;
  readonly encodings: BucketEncodings;
  readonly #keyRecordListeners = new Listeners<[Digest]>();
  readonly #calls = new InFlight();
  /** Resolves when the session is ready to serve requests. */
  #session: Promise<LiveSession>;
  #current: LiveSession | undefined;
  /** The current session, or else the previous one. */
  #latest: LiveSession | undefined;
  #deletedCount = 0;
  #sharesCount = 0;
  #closing: Promise<void> | undefined;

  private constructor(private readonly deps: BucketStoreDeps) {
    this.keyRecords = this.#delegateKeyRecords();
    this.encodings = new BucketEncodings({
      current: () => this.#current?.encodings,
      latest: () => this.#latest!.encodings,
      call: (work) => this.#call(({ encodings }) => work(encodings)),
      change: (work) => this.#change(({ encodings }) => work(encodings)),
    });
    this.#session = this.#begin();
  }

  /** Fails with `unavailable` if no session can be opened in time, and with `failed_precondition` after a `mismatch`. */
  static async open(deps: BucketStoreDeps): Promise<BucketStore> {
    const store = new BucketStore(deps);
    await store.#session;
    return store;
  }

  /** Retries transient failures, so that startup survives the loss of a metadata member. */
  async #begin(): Promise<LiveSession> {
    const { clock, random, report } = this.deps;
    const end = clock.monotonic() + bucketLimits.bucketTimeoutMilliseconds;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#join();
      } catch (err) {
        if (this.mismatch !== undefined) throw new CairnError('failed_precondition', this.mismatch.message);
        const isTransient = ['unavailable', 'timeout'].includes(errorCode(err));
        if (!isTransient || clock.monotonic() >= end) throw err;
        report('warn', 'cannot open a bucket session yet; retrying', { err });
      }
      await sleep(clock, backoff(failures, bucketLimits.bucketRetryMilliseconds, random));
    }
  }

  async #join(): Promise<LiveSession> {
    let session: LiveSession | undefined;
    let hasEnded = false;
    const onKeyRecord = (keyRecord: Digest) => this.#keyRecordListeners.emit(keyRecord);
    const onBlobDeleted = () => void this.#deletedCount++;
    await this.deps.proof?.open();
    session = await LiveSession.open({ ...this.deps, onKeyRecord, onBlobDeleted, encodings: this.encodings }, () => {
      hasEnded = true;
      if (session !== undefined && this.#current === session) this.#reopenSession(session);
    });
    if (hasEnded) {
      await session.close();
      throw new CairnError('unavailable', "this node's session expired during startup");
    }
    this.#current = session;
    this.#latest = session;
    return session;
  }

  #reopenSession(before: LiveSession): void {
    if (this.#closing !== undefined) return;
    this.#current = undefined;
    this.#session = this.#rejoin(before);
    // Callers that await the session get the error.
    this.#session.catch(() => {});
  }

  async #rejoin(before: LiveSession): Promise<LiveSession> {
    const { clock, report } = this.deps;
    await before.close().catch((err: unknown) => report('warn', 'closing the expired bucket session failed', { err }));
    for (;;) {
      if (this.#closing !== undefined) throw closed();
      try {
        const session = await this.#join();
        this.encodings.onMissedChanges();
        return session;
      } catch (err) {
        if (this.mismatch !== undefined) throw this.mismatch;
        report('warn', 'cannot open a bucket session; retrying', { err });
        await sleep(clock, bucketLimits.bucketRetryMilliseconds.most);
      }
    }
  }

  async #call<T>(work: (session: LiveSession) => Promise<T>): Promise<T> {
    if (this.#closing !== undefined) throw closed();
    if (this.mismatch !== undefined) throw this.mismatch;
    const call = this.#current === undefined ? this.#joined().then(work) : work(this.#current);
    return this.#calls.track(call);
  }

  #change<T>(work: (session: LiveSession) => Promise<T>): Promise<T> {
    return this.#call((session) => {
      session.fence.refuseSuperseded();
      return work(session);
    });
  }

  /** Waits for the next session. Fails with `unavailable` on timeout. */
  async #joined(): Promise<LiveSession> {
    const { clock } = this.deps;
    const timeout = new AbortController();
    const late = sleep(clock, bucketLimits.bucketTimeoutMilliseconds, timeout.signal).then(() => {
      throw new CairnError('unavailable', 'this node has no bucket session yet; try again');
    });
    late.catch(() => {});
    return Promise.race([this.#session, late]).finally(() => timeout.abort());
  }

  #delegateKeyRecords(): BucketKeyRecords {
    const count = () => this.#current?.keyRecords.count ?? Number.POSITIVE_INFINITY;
    return {
      onWritten: (listener) => void this.#keyRecordListeners.add(listener),
      /** Infinite while there is no session, since the count is unknown. */
      get count() {
        return count();
      },
      read: (keys, options) => this.#call(({ keyRecords }) => keyRecords.read(keys, options)),
      write: (batch) => this.#change(({ keyRecords }) => keyRecords.write(batch)),
      keep: (batch) => this.#change(({ keyRecords }) => keyRecords.keep(batch)),
      written: (key, signal) => this.#call(({ keyRecords }) => keyRecords.written(key, signal)),
      list: (after, limit) => this.#call(({ keyRecords }) => keyRecords.list(after, limit)),
      drop: (found, isHeld) => this.#change(({ keyRecords }) => keyRecords.drop(found, isHeld)),
    };
  }

  stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return this.#call(({ store }) => store.stat(hashes, options));
  }

  open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    if (!options?.isBackground) this.encodings.uses.touch(hash);
    return this.#call(({ store }) => store.open(hash, options));
  }

  prefetch(range: ByteRange, chunks: AsyncIterator<ChunkAt>): Prefetch | undefined {
    return this.#current?.store.prefetch(range, chunks);
  }

  write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return this.#change(({ store }) => store.write(source, options));
  }

  writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    return this.#call(({ store }) => store.writeMany(blobs, options));
  }

  delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.#change(({ store }) => store.delete(hashes, options));
  }

  list(options: ListOptions): Promise<Digest[]> {
    return this.#call(({ store }) => store.list(options));
  }

  usage(): Promise<StoreUsage> {
    return this.#call(async ({ store, maintenance: { keptBytes } }) => ({
      ...(await store.usage()),
      ...(keptBytes > 0 && { keptBytes }),
    }));
  }

  /** Shares the store with one worker. The share outlives sessions. */
  share(): BucketShare {
    return shareBucket({
      ...this.deps,
      store: this,
      keyRecords: this.keyRecords,
      uses: this.encodings.uses,
      temporaryPrefix: `thread${++this.#sharesCount}-`,
      inSession: (work) => this.#call(({ store }) => work(store)),
    });
  }

  /** Verifies all blobs. */
  scrub(options: ScrubOptions): Promise<Scrubbed> {
    return this.#call(({ maintenance }) => maintenance.scrub(options));
  }

  /** The start time of the last complete scrub by any node; 0 if there was none. */
  get checkedSince(): number {
    return this.#current?.checkedSince ?? 0;
  }

  /** The blobs that the bucket has refused to read in the last scrub by any node. */
  get unreadableCount(): number {
    return this.#current?.maintenance.unreadableCount ?? 0;
  }

  /** Also brings `unreadableCount` up to date. */
  readUnreadable(): Promise<UnreadableList> {
    return this.#call(({ maintenance }) => maintenance.readUnreadable());
  }

  takeInventory(): Promise<Inventory> {
    return this.#call(({ maintenance }) => maintenance.takeInventory());
  }

  /** See `SessionMaintenance.runOnce`. */
  runMaintenance(): Promise<void> {
    return this.#call(({ maintenance }) => maintenance.runOnce());
  }

  /** See `SessionMaintenance.purge`. */
  purge(): Promise<void> {
    return this.#change(({ maintenance }) => maintenance.purge());
  }

  /** See `SessionMaintenance.check`. */
  check(options: CheckOptions): Promise<Inventory> {
    return this.#call(({ maintenance }) => maintenance.check(options));
  }

  /** Whether this node's view has an undamaged copy of the blob. */
  hasIntact(hash: BlobHash): boolean {
    return this.#current?.hasIntact(hash) === true;
  }

  /** False only if this node's view has no copy of the blob, not even a damaged one. */
  mayHave(hash: BlobHash): boolean {
    return this.#current?.has(hash) !== false;
  }

  /** The blobs that any node has deleted while this one ran. */
  get deletedCount(): number {
    return this.#deletedCount;
  }

  /** Whether this node should drop stale key records now. The coordinator does so for all. */
  get dropsKeyRecords(): boolean {
    return this.#current?.isCoordinator === true && this.#current.keyRecords.mayDrop;
  }

  /** Rebuilds the blob index from the bucket's contents. */
  rebuild(options?: RebuildOptions): Promise<Rebuilt> {
    return this.#call(({ rebuilder }) => rebuilder.rebuild(options));
  }

  /** The result of the last comparison of bucket and metadata by any node. */
  get difference(): Difference {
    return this.#current?.difference ?? noDifference;
  }

  /** The metadata is older than the bucket, or a copy of the metadata that uses it. The store refuses writes until a rebuild. */
  get isSuperseded(): boolean {
    return this.#current?.fence.isSuperseded === true;
  }

  /** See `BucketProof.mismatch`. Every call fails with it. */
  get mismatch(): CairnError | undefined {
    return this.deps.proof?.mismatch;
  }

  /** Whether the session has verified that the bucket belongs to its metadata. */
  get isCurrent(): boolean {
    return this.#current?.fence.isCurrent === true;
  }

  /** The fence of the current session, or else of the previous one. */
  get latestFence(): Pick<LiveSession['fence'], 'isCurrent' | 'isSuperseded' | 'requestRecovery'> {
    return this.#latest!.fence;
  }

  get isRecovering(): boolean {
    return this.#current?.fence.isRecovering === true;
  }

  /** False only if this node's view has no session of the server with this name. */
  mayHaveSession(node: string): boolean {
    return this.#current?.hasSessionOf(node) !== false;
  }

  /** See `LiveSession.areSomeDeleted`. */
  areSomeDeleted(hashes: readonly BlobHash[]): boolean {
    return this.#current?.areSomeDeleted(hashes) === true;
  }

  /** See `GenerationFence.untilCurrent`. */
  untilCurrent(): Promise<void> {
    return this.#call(({ fence }) => fence.untilCurrent());
  }

  /** See `LiveSession.loadedFraction`. */
  get loadedFraction(): number | undefined {
    return this.#current?.loadedFraction;
  }

  /** Whether the last session ended during its load, as after a damaged run, and the next one has yet to open. */
  get isReloading(): boolean {
    return this.#current === undefined && this.#latest?.loadedFraction !== undefined;
  }

  /** See `SessionMaintenance.runFailure`. */
  get runFailure(): Error | undefined {
    return this.#current?.maintenance.runFailure;
  }

  /** False between sessions, and while the index loads. */
  get hasWholeIndex(): boolean {
    return this.#current !== undefined && this.loadedFraction === undefined;
  }

  get cacheReads(): CacheReads {
    return this.deps.cache.reads;
  }

  /** Whether the metadata is known to lack committed changes, as after a restore from a backup. */
  get isMetadataIncomplete(): boolean {
    return this.difference.forgotten > 0 || this.isSuperseded;
  }

  /** Throws `failed_precondition` while the store `isMetadataIncomplete`. */
  throwIfMetadataIncomplete(): void {
    if (!this.isMetadataIncomplete) return;
    const message =
      'the metadata is missing objects that are in the bucket: run `cairn rebuild` first, unless another deployment uses the bucket';
    throw new CairnError('failed_precondition', message);
  }

  /** The number of blobs that are known to be damaged, and were neither stored again nor deleted since. */
  get damagedCount(): number {
    return this.#current?.damagedCount ?? 0;
  }

  /** The blobs that `damagedCount` counts, in order of hash. */
  listDamaged(options: ListOptions): Promise<Digest[]> {
    return this.#call((session) => session.listDamaged(options));
  }

  /** See `SharedBlobs` in `store/gc/`. */
  readonly preparesExplicitDeletes = true;

  prepare(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete> {
    return this.#change(async ({ deletions, fence }) => {
      // Garbage collection and eviction rely on the metadata to name every root.
      if (cause !== 'ordered') {
        await fence.untilCurrent();
        this.throwIfMetadataIncomplete();
      }
      return deletions.prepare(blobs, cause);
    });
  }

  /** The stored size of all blobs on the coordinator, which runs eviction; 0 on other nodes. */
  get bytesToWatch(): number {
    return this.#current?.isCoordinator ? this.encodings.space.storedBytes : 0;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await this.#calls.settled();
    const session = await this.#session.catch(() => undefined);
    await session?.close();
    await this.deps.shutDown();
  }
}

function closed(): CairnError {
  return new CairnError('unavailable', 'the store is closed');
}
