// A `BlobStore` over an object store and the metadata, which any number of nodes share. Nothing on this machine's disk is needed: it is
// a cache, an index that can be made anew, and room for uploads. When the other nodes have taken this one for dead, it joins them anew;
// calls wait for that, and what was under way fails with `unavailable`.

import { backoff } from '../../base/async/backoff.js';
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
import { sleep } from '../../base/clock.js';
import type { DeletionCause } from '../../base/deletion-cause.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { ListableKeyRecords } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import type { Scrubbed, ScrubOptions } from '../cas/scrub/scrubber.js';
import type { CacheReads } from './cache/object-cache.js';
import type { PreparedDelete } from './delete/deletions.js';
import { type Difference, noDifference } from './format/commit-log-rows.js';
import { type CheckOptions, LiveSession, type LiveSessionDeps } from './live-session.js';
import type { Inventory } from './maintenance/inventory.js';
import type { RebuildOptions, Rebuilt } from './maintenance/rebuilder.js';

export interface BucketStoreDeps extends Omit<LiveSessionDeps, 'onNoted'> {
  /** Releases what the store stands on, after the last session. */
  readonly shutDown: () => Promise<void>;
}

export class BucketStore implements BlobStore {
  /** They stay when the blobs are gone that they lead to. */
  readonly keyRecords: ListableKeyRecords;
  readonly #deps: BucketStoreDeps;
  readonly #calls = new Set<Promise<unknown>>();
  /** Resolves when this node answers questions. */
  #session: Promise<LiveSession>;
  #current: LiveSession | undefined;
  #closing: Promise<void> | undefined;

  private constructor(deps: BucketStoreDeps) {
    this.#deps = deps;
    this.keyRecords = this.#shareNotes();
    this.#session = this.#begin();
  }

  /** Fails with `unavailable` when it takes too long to join the others. */
  static async open(deps: BucketStoreDeps): Promise<BucketStore> {
    const store = new BucketStore(deps);
    await store.#session;
    return store;
  }

  /** Whoever starts just when the metadata loses a member need not start again. */
  async #begin(): Promise<LiveSession> {
    const { clock, random, report } = this.#deps;
    const end = clock.monotonic() + limits.bucketTimeoutMilliseconds;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#join();
      } catch (err) {
        const mayPass = ['unavailable', 'timeout'].includes(errorCode(err));
        if (!mayPass || clock.monotonic() >= end) throw err;
        report('warn', 'this node cannot join the others yet: trying again', { err });
      }
      await sleep(clock, backoff(failures, limits.bucketRetryMilliseconds, random));
    }
  }

  async #join(): Promise<LiveSession> {
    let session: LiveSession | undefined;
    let isOver = false;
    const onNoted = (note: Digest) => this.keyRecords.onWritten(note);
    session = await LiveSession.open({ ...this.#deps, onNoted }, () => {
      isOver = true;
      if (session !== undefined && this.#current === session) this.#joinAnew(session);
    });
    if (isOver) {
      await session.close();
      throw new CairnError('unavailable', 'the other nodes took this one for dead before it could begin');
    }
    this.#current = session;
    return session;
  }

  #joinAnew(before: LiveSession): void {
    if (this.#closing !== undefined) return;
    this.#current = undefined;
    this.#session = this.#rejoin(before);
    // Whoever calls is told.
    this.#session.catch(() => {});
  }

  async #rejoin(before: LiveSession): Promise<LiveSession> {
    const { clock, report } = this.#deps;
    await before.close().catch((err: unknown) => report('warn', 'a session of this node did not end well', { err }));
    for (;;) {
      if (this.#closing !== undefined) throw closed();
      try {
        return await this.#join();
      } catch (err) {
        report('warn', 'this node cannot join the others: trying again', { err });
        await sleep(clock, limits.bucketRetryMilliseconds.most);
      }
    }
  }

  async #call<T>(work: (session: LiveSession) => Promise<T>): Promise<T> {
    if (this.#closing !== undefined) throw closed();
    const call = this.#current === undefined ? this.#joined().then(work) : work(this.#current);
    this.#calls.add(call);
    try {
      return await call;
    } finally {
      this.#calls.delete(call);
    }
  }

  #change<T>(work: (session: LiveSession) => Promise<T>): Promise<T> {
    return this.#call((session) => {
      session.fence.refuseSuperseded();
      return work(session);
    });
  }

  /** Fails with `unavailable` when it takes too long to join the others. */
  async #joined(): Promise<LiveSession> {
    const { clock } = this.#deps;
    const patience = new AbortController();
    const late = sleep(clock, limits.bucketTimeoutMilliseconds, patience.signal).then(() => {
      throw new CairnError('unavailable', 'this node has not joined the others yet: try again');
    });
    late.catch(() => {});
    return Promise.race([this.#session, late]).finally(() => patience.abort());
  }

  #shareNotes(): ListableKeyRecords {
    const count = () => this.#current?.keyRecords.count ?? Number.POSITIVE_INFINITY;
    return {
      onWritten() {},
      /** While nobody knows, there may be any number. */
      get count() {
        return count();
      },
      read: (keys) => this.#call(({ keyRecords }) => keyRecords.read(keys)),
      write: (some) => this.#change(({ keyRecords }) => keyRecords.write(some)),
      keep: (some) => this.#change(({ keyRecords }) => keyRecords.keep(some)),
      written: (key, signal) => this.#call(({ keyRecords }) => keyRecords.written(key, signal)),
      list: (after, limit) => this.#call(({ keyRecords }) => keyRecords.list(after, limit)),
    };
  }

  stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return this.#call(({ store }) => store.stat(hashes, options));
  }

  open(hash: BlobHash): Promise<BlobHandle | undefined> {
    return this.#call(({ store }) => store.open(hash));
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
    return this.#call(({ store }) => store.usage());
  }

  /** Reads all blobs again. */
  scrub(options: ScrubOptions): Promise<Scrubbed> {
    return this.#call((session) => session.scrub(options));
  }

  /** Since when all blobs have been checked, by whichever node; 0 if never. */
  get checkedSince(): number {
    return this.#current?.checkedSince ?? 0;
  }

  /** See `LiveSession`. */
  takeInventory(): Promise<Inventory> {
    return this.#call((session) => session.takeInventory());
  }

  /** See `LiveSession`. */
  tidyUp(): Promise<void> {
    return this.#call((session) => session.tidyUp());
  }

  /** See `LiveSession`. */
  purge(): Promise<void> {
    return this.#change((session) => session.purge());
  }

  /** See `LiveSession`. */
  check(options: CheckOptions): Promise<Inventory> {
    return this.#call((session) => session.check(options));
  }

  /** Whether the blob is there, as far as this node knows. */
  hasWhole(hash: BlobHash): boolean {
    return this.#current?.hasWhole(hash) === true;
  }

  /** Takes the bucket's word for which blobs there are. */
  rebuild(options?: RebuildOptions): Promise<Rebuilt> {
    return this.#call(({ rebuilder }) => rebuilder.rebuild(options));
  }

  /** As it was found when a node last compared the bucket with the metadata. */
  get difference(): Difference {
    return this.#current?.difference ?? noDifference;
  }

  /** The metadata is older than the bucket, or a copy of the metadata that uses it. The store refuses writes until a rebuild. */
  get isSuperseded(): boolean {
    return this.#current?.fence.isSuperseded === true;
  }

  /** How often the cache on the disk had what was read. */
  get cacheReads(): CacheReads {
    return this.#deps.cache.reads;
  }

  /** The metadata is known to have forgotten something. */
  get isForgetful(): boolean {
    return this.difference.forgotten > 0 || this.isSuperseded;
  }

  /** Throws `failed_precondition` while the store `isForgetful`. */
  refuseForgetful(): void {
    if (!this.isForgetful) return;
    const message = 'the metadata has forgotten some of what is in the bucket: run `cairn rebuild` first';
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

  /** See `SharedBlobs` in `retain/`. */
  readonly takesOrders = true;

  condemn(blobs: readonly BlobHash[], cause: DeletionCause): Promise<PreparedDelete> {
    return this.#change(async ({ deletions, fence }) => {
      // Garbage collection and eviction rely on the metadata to name every root.
      if (cause !== 'ordered') {
        await fence.untilCurrent();
        this.refuseForgetful();
      }
      return deletions.condemn(blobs, cause);
    });
  }

  /** The bytes of all blobs, for the one node that lets unused ones go; 0 for the others. */
  get bytesToWatch(): number {
    return this.#current?.isFirst ? this.#current.bytes : 0;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.allSettled([...this.#calls]);
    const session = await this.#session.catch(() => undefined);
    await session?.close();
    await this.#deps.shutDown();
  }
}

function closed(): CairnError {
  return new CairnError('unavailable', 'the store is closed');
}
