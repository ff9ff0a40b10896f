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
import { deferred } from '../../base/async/deferred.js';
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
} from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { DeletionCause } from '../../base/deletion-cause.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import type { KvStore } from '../../meta/kv.js';
import { DeletionEpoch, type RootWriter } from './deletion-epoch.js';
import { OrderedDeletions } from './explicit-deletes.js';
import { GcBarrier } from './gc-barrier.js';
import type { Holds } from './holds.js';
import { PassedMarks } from './marks.js';
import type { Reachability, Rest } from './reachability.js';
import type { Referrer } from './root.js';
import { deleteCondemned, type SharedBlobs } from './shared-blobs.js';

/** The GC interface for code that writes roots. */
export interface Retention {
  /** Changes whenever a blob may have been deleted. */
  readonly deletedCount: number;
  /**
   * Calls `check` and then `store`, and blocks deletes while `store` runs. `check` must fail unless every blob that the
   * new rows reference is present. `store` must write through the given writer. Both may be called more than once, and
   * neither may delete blobs.
   */
  commitRoot<T>(look: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T>;
  /** Protects the referrer's blobs from GC until the returned function is called. */
  hold(need: Referrer): () => void;
  /** Schedules GC of the blobs that the referrer no longer references. */
  release(need: Referrer): void;
}

export interface SweepOptions {
  /** Also deletes what only evictable data references. */
  readonly evicts?: true | undefined;
  /**
   * Deletes blobs from the underlying store, and returns which it deleted. The default deletes only collectable blobs.
   */
  readonly remove?: ((hashes: readonly BlobHash[]) => Promise<boolean[]>) | undefined;
  /**
   * The cause for a two-phase delete, which is used instead of `remove` if the blobs are shared. Default: `unneeded`.
   */
  readonly cause?: DeletionCause | undefined;
  /** Awaited periodically during marking. `isAwaited` is true if other deletes are waiting. */
  readonly rest?: ((isAwaited: boolean) => Promise<void>) | undefined;
}

/** Blobs that are being deleted, by `hashKey`. */
interface Sweep {
  readonly parts: ReadonlySet<string>;
  readonly ended: Promise<void>;
}

export interface RetainingStoreDeps {
  readonly store: BlobStore;
  readonly needed: Pick<Reachability, 'find' | 'findUnreachable'>;
  /** Returns the blobs that evictable data, such as a cache key, references. */
  readonly findReferenced?: ((blobs: readonly BlobHash[]) => Promise<readonly BlobHash[]>) | undefined;
  readonly clock: Pick<Clock, 'after'>;
  /** The metadata, which stores the roots. */
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  /** Returns undefined while no other server shares the blobs. */
  readonly shared?: (() => SharedBlobs | undefined) | undefined;
  /** Undefined if clients cannot open holds. */
  readonly holds?: Pick<Holds, 'isHeld'> | undefined;
  /** Returns an error if the metadata may lack roots. Only forced deletes are allowed then. */
  readonly distrust?: (() => Promise<CairnError | undefined>) | undefined;
  /** Receives the referrers that are passed to `release`. */
  readonly onReleased?: ((need: Referrer) => void) | undefined;
}

export class RetainingStore extends ForwardingStore implements Retention {
  readonly #needed: RetainingStoreDeps['needed'];
  readonly #findReferenced: RetainingStoreDeps['findReferenced'];
  readonly #onReleased: (need: Referrer) => void;
  readonly #holds = new Set<Referrer>();
  readonly #isHeldByClient: DeleteOptions['isHeld'];
  readonly #epoch: DeletionEpoch;
  readonly #turns: GcBarrier;
  readonly #shared: () => SharedBlobs | undefined;
  readonly #deletions: OrderedDeletions;
  #sweep: Sweep | undefined;

  constructor(deps: RetainingStoreDeps) {
    const { store, needed, clock, kv, holds, distrust, shared = () => undefined, onReleased = () => {} } = deps;
    super(store);
    this.#epoch = new DeletionEpoch(kv);
    this.#turns = new GcBarrier(this.#epoch, (spared) => this.release(needOf(spared)));
    this.#shared = shared;
    this.#isHeldByClient = holds && ((collectable) => holds.isHeld(collectable));
    this.#onReleased = onReleased;
    this.#needed = needed;
    this.#findReferenced = deps.findReferenced;
    const find: Reachability['find'] = async (blobs) => {
      const refusal = blobs.length > 0 ? await distrust?.() : undefined;
      if (refusal !== undefined) throw refusal;
      return needed.find(blobs);
    };
    this.#deletions = new OrderedDeletions({
      store,
      needed: { find },
      clock,
      shared,
      turns: this.#turns,
      epoch: this.#epoch,
    });
  }

  get deletedCount(): number {
    return this.#turns.deletedCount;
  }

  commitRoot<T>(look: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T> {
    return this.#turns.commitRoot(look, store);
  }

  hold(need: Referrer): () => void {
    this.#holds.add(need);
    return () => void this.#holds.delete(need);
  }

  release(need: Referrer): void {
    this.#onReleased(need);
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
    return sweep && hashes.some((hash) => sweep.parts.has(hashKey(hash))) ? sweep.ended : undefined;
  }

  /**
   * Deletes and returns the unreachable blobs. Fails with `failed_precondition` if reachability cannot be determined.
   */
  sweep(blobs: readonly BlobHash[], options: SweepOptions = {}): Promise<BlobHash[]> {
    const shared = this.#shared();
    if (shared !== undefined) return this.#sweepShared(shared, blobs, options);
    return this.#deletions.inTurn(() => this.#sweepNow(blobs, options));
  }

  /** Describes a root that references the blob, for display; undefined if there is none. */
  referrersOf(blob: BlobHash): Promise<string | undefined> {
    return this.#deletions.inTurn(async () => (await this.#needed.find([blob])).get(hashKey(blob))?.describe(blob));
  }

  async #sweepNow(
    blobs: readonly BlobHash[],
    { remove = (hashes) => this.#removeParts(hashes), rest = () => nextTurn(), evicts }: SweepOptions,
  ): Promise<BlobHash[]> {
    const unneeded = await this.#findFirstUnneeded(blobs, evicts, rest);
    if (unneeded.length === 0) return [];
    let deleted: BlobHash[] = [];
    await this.#turns.deleting(async () => {
      const { promise: ended, resolve: end } = deferred();
      this.#sweep = { parts: new Set(unneeded.map(hashKey)), ended };
      try {
        const left = await this.#findUnreachable(unneeded, evicts);
        // Replication may have begun since the first check, and clients of other servers may rely on the blobs. A later
        // run deletes them.
        if (this.#shared() !== undefined) return;
        const wasThere = await remove(left);
        deleted = left.filter((_, index) => wasThere[index]);
      } finally {
        this.#sweep = undefined;
        end();
      }
    });
    return deleted;
  }

  async #findFirstUnneeded(
    blobs: readonly BlobHash[],
    evicts: SweepOptions['evicts'],
    rest: NonNullable<SweepOptions['rest']>,
  ): Promise<readonly BlobHash[]> {
    const unneeded = await this.#findUnreachable(blobs, evicts, () => rest(this.#deletions.isAwaited));
    this.#deletions.followSoon();
    return unneeded;
  }

  /** Only the reachability queries run exclusively, so that queued deletes do not wait for other servers. */
  async #sweepShared(
    shared: SharedBlobs,
    blobs: readonly BlobHash[],
    { rest = () => nextTurn(), cause = 'unneeded', evicts }: SweepOptions,
  ): Promise<BlobHash[]> {
    const unneeded = await this.#deletions.inTurn(() => this.#findFirstUnneeded(blobs, evicts, rest));
    if (unneeded.length === 0) return [];
    const condemned = await shared.condemn(unneeded, cause);
    const look = (some: readonly BlobHash[]) => this.#deletions.inTurn(() => this.#findUnreachable(some, evicts));
    return [...(await deleteCondemned(this.#epoch, condemned, look)).deleted];
  }

  /** This server's vote in a two-phase delete: returns the blobs that its clients or its writes in progress hold. */
  async findHeld(parts: readonly BlobHash[]): Promise<BlobHash[]> {
    if (this.#turns.spare(parts)) return [...parts];
    const free = parts.filter((collectable) => !this.#isHeldByClient?.(collectable));
    const unheld = new Set((await withoutNeeds(free, this.#holds)).map(hashKey));
    return parts.filter((collectable) => !unheld.has(hashKey(collectable)));
  }

  #removeParts(hashes: readonly BlobHash[]): Promise<boolean[]> {
    return this.store.delete(hashes, { collectableOnly: true, isHeld: this.#isHeldByClient });
  }

  /** Returns the blobs that neither a root nor a write in progress references. */
  async #findUnreachable(parts: readonly BlobHash[], evicts: SweepOptions['evicts'], rest?: Rest): Promise<BlobHash[]> {
    // A write that ends during the query may commit its root too late for the query to see it.
    const before = [...this.#holds];
    const unneeded = await this.#needed.findUnreachable(parts, rest);
    const referenced = evicts || unneeded.length === 0 ? [] : ((await this.#findReferenced?.(unneeded)) ?? []);
    return withoutNeeds(unneeded, new Set([needOf(referenced), ...before, ...this.#holds]));
  }

  override delete(
    hashes: readonly BlobHash[],
    { force = false, collectableOnly }: DeleteOptions = {},
  ): Promise<boolean[]> {
    return this.#deletions.order({ hashes, force, collectableOnly, isQuestion: false });
  }

  /** A dry run of `delete`: fails with `failed_precondition` if `delete` would. */
  async refuseDeletion(hashes: readonly BlobHash[]): Promise<void> {
    await this.#deletions.order({ hashes, force: false, isQuestion: true });
  }

  override close(): Promise<void> {
    this.#deletions.close();
    return super.close();
  }
}

export function needOf(parts: readonly BlobHash[]): Referrer {
  return {
    async mark(marks) {
      for (const collectable of parts) marks.add(collectable);
      return true;
    },
  };
}

/** Returns the blobs that none of the referrers marks, or no blobs if a referrer is unreadable. */
async function withoutNeeds(parts: readonly BlobHash[], needs: Iterable<Referrer>): Promise<BlobHash[]> {
  const left = new Map(parts.map((hash) => [hashKey(hash), hash]));
  const marks = new PassedMarks((hash) => void left.delete(hashKey(hash)));
  for (const need of [...needs]) {
    if (left.size === 0) break;
    if (!(await need.mark(marks))) return [];
  }
  return [...left.values()];
}
