// A `BlobStore` that refuses to delete blobs that something needs, unless `force` is set: see `ordered-deletions.ts`.
//
// A blob must not be deleted while a row that needs it (a version of a file, a name of a tree) is being
// stored. So each deletion looks up twice what is needed: first while `commitRoot` goes on, since that may take
// long, then again, for what has changed since, while `commitRoot` waits: see `root-turns.ts`.
//
// `sweep` deletes parts that nothing needs, in the same way. An upload under way needs parts that no row names
// yet: it holds them, and where it comes across one that is just being swept, it waits to see whether that stays. Parts that
// clients hold are swept around. Where other servers have the same blobs, nothing is deleted without their consent: see `shared-blobs.ts`.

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

/** What code uses that stores rows which need blobs. */
export interface Retention {
  /** Changes with every deletion: while it stays the same, no blob has been deleted. */
  readonly deletedCount: number;
  /**
   * Calls `look`, then `store`, and lets no blob be deleted while `store` runs. `look` must fail unless all blobs
   * that the rows written by `store` will need are present. Both may be called again. Neither may delete blobs, and `store`
   * must write through what it is given.
   */
  commitRoot<T>(look: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T>;
  /** Keeps parts that work under way needs from being collected, until the returned function is called. */
  hold(need: Referrer): () => void;
  /** Has the parts collected that were needed here, and are by nothing else. */
  release(need: Referrer): void;
}

export interface SweepOptions {
  /** Also deletes what only evictable data references. */
  readonly evicts?: true | undefined;
  /** Deletes blobs from the store behind this one, and answers for each whether it did. By default it leaves all but parts alone. */
  readonly remove?: ((hashes: readonly BlobHash[]) => Promise<boolean[]>) | undefined;
  /** What other servers are told that have the same blobs: then `remove` is not called. They are parts unless it says otherwise. */
  readonly cause?: DeletionCause | undefined;
  /** Awaited now and then while it is found out what is needed. Told whether somebody waits for the end of that. */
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
  /** Those of the blobs that evictable data references: the keys of build tools. */
  readonly findReferenced?: ((blobs: readonly BlobHash[]) => Promise<readonly BlobHash[]>) | undefined;
  readonly clock: Pick<Clock, 'after'>;
  /** Has the roots. */
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  /** Undefined as long as this server alone has the blobs. */
  readonly shared?: (() => SharedBlobs | undefined) | undefined;
  /** Knows the parts that clients hold; undefined where they cannot. */
  readonly holds?: Pick<Holds, 'isHeld'> | undefined;
  /** Why the metadata may lack roots, if it may. Then only forced deletions are done. */
  readonly distrust?: (() => Promise<CairnError | undefined>) | undefined;
  /** Called with what needed parts until now. */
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

  /** Resolves when it is known which of the blobs are left; undefined when none of them is being swept. */
  #swept(hashes: readonly BlobHash[]): Promise<void> | undefined {
    const sweep = this.#sweep;
    return sweep && hashes.some((hash) => sweep.parts.has(hashKey(hash))) ? sweep.ended : undefined;
  }

  /** Deletes those of the blobs that nothing needs, and returns them. `failed_precondition` when it cannot be found out what is needed. */
  sweep(blobs: readonly BlobHash[], options: SweepOptions = {}): Promise<BlobHash[]> {
    const shared = this.#shared();
    if (shared !== undefined) return this.#sweepShared(shared, blobs, options);
    return this.#deletions.inTurn(() => this.#sweepNow(blobs, options));
  }

  /** Says for people what needs a blob; undefined when no root does. */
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
        // Since the first look other servers may have got the blobs, and clients that rely on them. They go another time.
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

  /** Deletions that wait for their turn do not wait for other servers. */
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

  /** Those of the parts that clients hold, or that work under way on this server needs. */
  async findHeld(parts: readonly BlobHash[]): Promise<BlobHash[]> {
    if (this.#turns.spare(parts)) return [...parts];
    const free = parts.filter((collectable) => !this.#isHeldByClient?.(collectable));
    const unheld = new Set((await withoutNeeds(free, this.#holds)).map(hashKey));
    return parts.filter((collectable) => !unheld.has(hashKey(collectable)));
  }

  #removeParts(hashes: readonly BlobHash[]): Promise<boolean[]> {
    return this.store.delete(hashes, { collectableOnly: true, isHeld: this.#isHeldByClient });
  }

  /** By no root, and by no work under way. */
  async #findUnreachable(parts: readonly BlobHash[], evicts: SweepOptions['evicts'], rest?: Rest): Promise<BlobHash[]> {
    // Work that ends meanwhile may have stored its row behind the look at the rows.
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

  /** Fails with `failed_precondition` if `delete` would at this moment. */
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

/** Those of the parts that none of the needs marks. None when it cannot be found out. */
async function withoutNeeds(parts: readonly BlobHash[], needs: Iterable<Referrer>): Promise<BlobHash[]> {
  const left = new Map(parts.map((hash) => [hashKey(hash), hash]));
  const marks = new PassedMarks((hash) => void left.delete(hashKey(hash)));
  for (const need of [...needs]) {
    if (left.size === 0) break;
    if (!(await need.mark(marks))) return [];
  }
  return [...left.values()];
}
