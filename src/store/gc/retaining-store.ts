// A `BlobStore` that refuses to delete reachable blobs unless `force` is set (`explicit-deletes.ts`), and implements
// the sweep phase of GC.
//
// No blob may be deleted while a root that references it is being committed. So every delete checks reachability twice:
// first concurrently with `commitRoot`, because that check may be slow, and then incrementally behind the barrier
// (`gc-barrier.ts`).
//
// An upload in progress holds its blobs, which no root references yet. If it touches a blob that is being swept, it
// waits for the outcome. The sweep also skips blobs that clients hold. Blobs that other servers share are removed by a
// two-phase delete (`shared-blobs.ts`).

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { assert, type CairnError } from '../../base/errors.js';
import type { RootLabel } from '../../base/names/root-label.js';
import type {
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  NamedBlob,
  StatOptions,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import type { DeletionCause } from '../../base/store/deletion-cause.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { KvStore } from '../../meta/kv.js';
import type { StoreTrust } from '../trust/store-trust.js';
import { DeletionEpoch, type RootWriter } from './deletion-epoch.js';
import { ExplicitDeletes } from './explicit-deletes.js';
import { GcBarrier } from './gc-barrier.js';
import type { Holds } from './holds.js';
import { CallbackMarks } from './marks.js';
import type { Pause, Reachability } from './reachability.js';
import type { Referrer } from './root.js';
import { commitUnreachable, type SharedBlobs } from './shared-blobs.js';

export interface Retention {
  /** Changes whenever a blob may have been deleted. */
  readonly deletedCount: number;
  /**
   * Calls `check` and then `store`, and blocks deletes while `store` runs. `check` must fail unless every blob that the
   * new rows reference is present. `store` must write through the given writer. Both may be called more than once, and
   * neither may delete blobs.
   */
  commitRoot<T>(check: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T>;
  /** Protects the referrer's blobs from GC until the returned function is called. */
  hold(referrer: Referrer): () => void;
  /** Schedules GC of the blobs that the referrer no longer references. */
  release(referrer: Referrer): void;
}

export interface SweepOptions {
  /** Also deletes what only evictable data references, unless it is leased. */
  readonly evicts?: true | undefined;
  /** Deletes blobs from the underlying store, and returns which. The default deletes only collectable blobs. */
  readonly remove?: ((hashes: readonly BlobHash[]) => Promise<boolean[]>) | undefined;
  /** The cause of the two-phase delete that replaces `remove` for shared blobs. Default: `unneeded`. */
  readonly cause?: DeletionCause | undefined;
  /** Awaited periodically during marking. `isAwaited` is true if other deletes are waiting. */
  readonly pause?: ((isAwaited: boolean) => Promise<void>) | undefined;
}

/** `soon` is for a query that deletes nothing, and disregards the holds of passing values. */
type Eviction = SweepOptions['evicts'] | 'soon';

/** Blobs that are being deleted, by `hashKey`. */
interface Sweep {
  readonly blobs: ReadonlySet<string>;
  readonly ended: Promise<void>;
}

export interface RetainingStoreDeps {
  readonly store: BlobStore;
  readonly reachability: Pick<Reachability, 'find' | 'findUnreachable'>;
  /** Returns the blobs that evictable data, such as a cache key, references. */
  readonly findReferenced: (blobs: readonly BlobHash[]) => Promise<readonly BlobHash[]>;
  /** Returns the blobs whose leases on this server forbid their eviction. */
  readonly findLeased: (blobs: readonly BlobHash[]) => readonly BlobHash[];
  readonly clock: Pick<Clock, 'after'>;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  /** Returns undefined while no other server shares the blobs. */
  readonly shared: () => SharedBlobs | undefined;
  readonly holds: Pick<Holds, 'isHeld'>;
  /** While it refuses, only forced deletes are allowed. */
  readonly trust: Pick<StoreTrust, 'refresh' | 'refuseDeletes'>;
  readonly onReleased?: ((referrer: Referrer) => void) | undefined;
  /** Called after a forced delete, which may have removed a referenced blob. */
  readonly onForced?: (() => void) | undefined;
}

export class RetainingStore extends ForwardingStore implements Retention {
  readonly #reachability: RetainingStoreDeps['reachability'];
  readonly #trust: RetainingStoreDeps['trust'];
  readonly #findReferenced: RetainingStoreDeps['findReferenced'];
  readonly #findLeased: RetainingStoreDeps['findLeased'];
  readonly #onReleased: (referrer: Referrer) => void;
  readonly #onForced: RetainingStoreDeps['onForced'];
  readonly #holds = new Set<Referrer>();
  #passed: PromiseWithResolvers<void> | undefined;
  readonly #isHeldByClient: (hash: BlobHash) => boolean;
  readonly #epoch: DeletionEpoch;
  readonly #barrier: GcBarrier;
  readonly #shared: () => SharedBlobs | undefined;
  readonly #deletions: ExplicitDeletes;
  #sweep: Sweep | undefined;

  constructor(deps: RetainingStoreDeps) {
    const { store, reachability, clock, kv, holds, trust, shared, onReleased = () => {} } = deps;
    super(store);
    this.#epoch = new DeletionEpoch(kv);
    this.#barrier = new GcBarrier(this.#epoch, (vetoed) => this.release(referrerOf(vetoed)));
    this.#shared = shared;
    this.#trust = trust;
    this.#isHeldByClient = (collectable) => holds.isHeld(collectable);
    this.#onReleased = onReleased;
    this.#onForced = deps.onForced;
    this.#reachability = reachability;
    this.#findReferenced = deps.findReferenced;
    this.#findLeased = deps.findLeased;
    const find: Reachability['find'] = async (blobs) => {
      if (blobs.length > 0) await trust.refresh('deletion').then(() => trust.refuseDeletes());
      return reachability.find(blobs);
    };
    this.#deletions = new ExplicitDeletes({
      store,
      reachability: { find },
      clock,
      shared,
      barrier: this.#barrier,
      epoch: this.#epoch,
    });
  }

  get deletedCount(): number {
    return this.#barrier.deletedCount;
  }

  commitRoot<T>(check: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T> {
    return this.#barrier.commitRoot(check, store);
  }

  hold(referrer: Referrer): () => void {
    this.#holds.add(referrer);
    return () => {
      this.#holds.delete(referrer);
      if (referrer.passingValue === undefined) return;
      this.#passed?.resolve();
      this.#passed = undefined;
    };
  }

  /** The cache values that are on their way to their keys. */
  passingValues(): BlobHash[] {
    return [...this.#holds].flatMap(({ passingValue }) => (passingValue ? [passingValue] : []));
  }

  /** Resolves when the next of them has arrived or failed, or at once if there is none. */
  async untilValuePassed(): Promise<void> {
    if (this.passingValues().length === 0) return;
    this.#passed ??= Promise.withResolvers<void>();
    await this.#passed.promise;
  }

  release(referrer: Referrer): void {
    this.#onReleased(referrer);
  }

  override stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return this.#swept(hashes)?.then(() => this.stat(hashes, options)) ?? super.stat(hashes, options);
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { collectable, expect } = options;
    const swept = collectable && expect && this.#swept([expect.hash]);
    return swept?.then(() => this.write(source, options)) ?? super.write(source, options);
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const isSwept = options?.collectable && this.#sweep !== undefined;
    const swept = isSwept ? this.#swept(blobs.map(({ digest }) => digest.hash)) : undefined;
    return swept?.then(() => this.writeMany(blobs, options)) ?? super.writeMany(blobs, options);
  }

  /** Resolves when the sweep of these blobs has ended. Undefined if none of them is being swept. */
  #swept(hashes: readonly BlobHash[]): Promise<void> | undefined {
    const sweep = this.#sweep;
    return sweep && hashes.some((hash) => sweep.blobs.has(hashKey(hash))) ? sweep.ended : undefined;
  }

  /** Deletes and returns the unreachable blobs. Fails with `failed_precondition` if reachability is unknown. */
  sweep(blobs: readonly BlobHash[], options: SweepOptions = {}): Promise<BlobHash[]> {
    const shared = this.#shared();
    if (shared !== undefined) return this.#sweepShared(shared, blobs, options);
    return this.#deletions.runExclusive(() => this.#sweepNow(blobs, options));
  }

  /** Returns the blobs that neither a root nor a write in progress protects from eviction now. `soon` adds the passing values. */
  async findEvictable(blobs: readonly BlobHash[], when?: 'soon'): Promise<readonly BlobHash[]> {
    if (blobs.length === 0) return [];
    return this.#deletions.runExclusive(() => this.#findCandidates(blobs, when ?? true, () => nextTurn()));
  }

  /** Returns the blobs that GC would delete if nothing held them. */
  findGarbage(blobs: readonly BlobHash[]): Promise<BlobHash[]> {
    return this.#deletions.runExclusive(async () => {
      const unreachable = await this.#reachability.findUnreachable(blobs, () => nextTurn());
      return withoutReferenced(unreachable, [referrerOf(await this.#findReferenced(unreachable))]);
    });
  }

  /** Runs work that must not overlap with a reachability query. Deletes wait meanwhile. */
  runExclusive(work: () => Promise<void>): Promise<void> {
    return this.#deletions.runExclusive(work);
  }

  /** Identifies a root that references the blob, for display; undefined if there is none. */
  referrersOf(blob: BlobHash): Promise<RootLabel | undefined> {
    return this.#deletions.runExclusive(async () =>
      (await this.#reachability.find([blob])).get(hashKey(blob))?.label(blob),
    );
  }

  async #sweepNow(
    blobs: readonly BlobHash[],
    { evicts, remove = (hashes) => this.#removeCollectable(hashes, evicts), pause = () => nextTurn() }: SweepOptions,
  ): Promise<BlobHash[]> {
    const unreachable = await this.#findCandidates(blobs, evicts, pause);
    if (unreachable.length === 0) return [];
    let deleted: BlobHash[] = [];
    await this.#barrier.whileDeleting(async () => {
      const { promise: ended, resolve: end } = Promise.withResolvers<void>();
      this.#sweep = { blobs: new Set(unreachable.map(hashKey)), ended };
      try {
        const left = await this.#findUnreachable(unreachable, evicts);
        // Replication may have begun since the first check, and remote clients may rely on the blobs. Retry later.
        if (this.#shared() !== undefined) return;
        // The query itself may have found a key record damaged.
        this.#trust.refuseDeletes();
        assert(this.#barrier.excludesCommits, 'no root is committed during a sweep');
        const isHidden = (hash: BlobHash) => this.#sweep?.blobs.has(hashKey(hash));
        assert(left.every(isHidden), 'a sweep deletes only blobs that it has hidden from writers');
        const existed = await remove(left);
        deleted = left.filter((_, index) => existed[index]);
      } finally {
        this.#sweep = undefined;
        end();
      }
    });
    return deleted;
  }

  async #findCandidates(
    blobs: readonly BlobHash[],
    evicts: Eviction,
    pause: NonNullable<SweepOptions['pause']>,
  ): Promise<readonly BlobHash[]> {
    const unreachable = await this.#findUnreachable(blobs, evicts, () => pause(this.#deletions.isAwaited));
    this.#deletions.scheduleRefresh();
    return unreachable;
  }

  /** Only the reachability queries run exclusively, so that queued deletes do not wait for other servers. */
  async #sweepShared(
    shared: SharedBlobs,
    blobs: readonly BlobHash[],
    { pause = () => nextTurn(), cause = 'unneeded', evicts }: SweepOptions,
  ): Promise<BlobHash[]> {
    const unreachable = await this.#deletions.runExclusive(() => this.#findCandidates(blobs, evicts, pause));
    if (unreachable.length === 0) return [];
    this.#trust.refuseDeletes();
    const prepared = await shared.prepare(unreachable, cause);
    const check = (some: readonly BlobHash[]) =>
      this.#deletions.runExclusive(() => this.#findUnreachable(some, evicts));
    return [...(await commitUnreachable(this.#epoch, prepared, check)).deleted];
  }

  /**
   * This server's vote in a two-phase delete: returns the blobs that its clients or its writes in progress hold, and the
   * leased values of cache keys. Only an eviction proposes such a value, so leases never delay GC.
   */
  async findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<BlobHash[]> {
    if (this.#barrier.veto(blobs)) return [...blobs];
    const free = areStandalone ? blobs : blobs.filter((collectable) => !this.#isHeldByClient(collectable));
    const leased = this.#findLeased(free);
    const unheld = new Set((await withoutReferenced(free, this.#holds)).map(hashKey));
    // If the keys cannot be read, any leased blob may be a value.
    const values = leased.length > 0 ? await this.#findReferenced(leased).catch(() => leased) : [];
    for (const value of values) unheld.delete(hashKey(value));
    return blobs.filter((collectable) => !unheld.has(hashKey(collectable)));
  }

  #removeCollectable(hashes: readonly BlobHash[], evicts: SweepOptions['evicts']): Promise<boolean[]> {
    const isInUse = (hash: BlobHash) => this.#isHeldByClient(hash) || this.#findLeased([hash]).length > 0;
    return this.store.delete(hashes, { collectableOnly: true, isHeld: evicts ? isInUse : this.#isHeldByClient });
  }

  /** Returns the blobs that neither a root nor a write in progress references. */
  async #findUnreachable(blobs: readonly BlobHash[], evicts: Eviction, pause?: Pause): Promise<BlobHash[]> {
    // A write that ends during the query may commit its root too late for the query to see it.
    const before = [...this.#holds];
    const unreachable = await this.#reachability.findUnreachable(blobs, pause);
    const referenced = evicts || unreachable.length === 0 ? [] : await this.#findReferenced(unreachable);
    const holds = [...before, ...this.#holds].filter(({ passingValue }) => evicts !== 'soon' || !passingValue);
    return withoutReferenced(unreachable, new Set([referrerOf(referenced), ...holds]));
  }

  override delete(
    hashes: readonly BlobHash[],
    { force = false, collectableOnly }: DeleteOptions = {},
  ): Promise<boolean[]> {
    const deleting = this.#deletions.submit({ hashes, force, collectableOnly, isDryRun: false });
    return force ? deleting.finally(this.#onForced) : deleting;
  }

  /** A dry run of `delete`: fails with `failed_precondition` if `delete` would. */
  async refuseDeletion(hashes: readonly BlobHash[]): Promise<void> {
    await this.#deletions.submit({ hashes, force: false, isDryRun: true });
  }

  override close(): Promise<void> {
    this.#deletions.close();
    return super.close();
  }
}

export function referrerOf(blobs: readonly BlobHash[]): Referrer {
  return {
    async mark(marks) {
      for (const collectable of blobs) marks.add(collectable);
      return true;
    },
  };
}

export function passingValue(hash: BlobHash): Referrer {
  return { passingValue: hash, mark: referrerOf([hash]).mark };
}

/** Returns the blobs that none of the referrers marks, or no blobs if a referrer is unreadable. */
async function withoutReferenced(blobs: readonly BlobHash[], referrers: Iterable<Referrer>): Promise<BlobHash[]> {
  const left = new Map(blobs.map((hash) => [hashKey(hash), hash]));
  const marks = new CallbackMarks((hash) => void left.delete(hashKey(hash)));
  for (const referrer of [...referrers]) {
    if (left.size === 0) break;
    if (referrer.select !== undefined) for (const hash of await referrer.select([...left.values()])) marks.add(hash);
    else if (!(await referrer.mark(marks))) return [];
  }
  return [...left.values()];
}
