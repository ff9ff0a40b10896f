// Collects parts that nothing needs any more, and so gives back their space. What a deleted file or an upload that failed had needed
// is looked at soon after. All parts are looked at some time after the start, once a day, and when `collectAll` is called:
// that finds what was left over when a process stopped. One collection runs at a time.
//
// Roots are read from the metadata. If that were lost, or another was opened beside the store, every part would seem to be
// garbage; so nothing is collected unless the witness knows the metadata.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackgroundTime } from '../../base/async/background-time.js';
import { refuseWhenCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { MetadataRollbackGuard } from './known-metadata.js';
import { PassedMarks } from './marks.js';
import type { RetainingStore, SweepOptions } from './retaining-store.js';
import type { Referrer } from './root.js';
import { Throttle } from './throttle.js';

export interface Collected {
  readonly blobs: number;
  readonly bytes: number;
}

export interface CollectorDeps {
  readonly store: Pick<BlobStore, 'list' | 'stat'>;
  /** Lists the collectable blobs. By default `store.list`; a cluster also lists what failed writes left on single nodes. */
  readonly listCandidates?: BlobStore['list'] | undefined;
  readonly retaining: Pick<RetainingStore, 'sweep'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly background: BackgroundTime;
  readonly witness: Pick<MetadataRollbackGuard, 'trust'> & {
    /** Like `MetadataRollbackGuard.check`. Awaits `rest` now and then if it takes long. */
    check(rest: () => Promise<void>): Promise<void>;
  };
  /** Whether it falls to this server to look at all parts now and then, as it does to one of those that share them. */
  scansAll(): boolean;
  /** The metadata is not trusted, which has its own report. Collections fail until an operator acts. */
  isSuspended(): boolean;
  readonly onCollected: (collected: Collected) => void;
  /** Told why a collection in the background failed, unless the one before it failed in the same way. */
  readonly onFailed: (error: unknown) => void;
}

export interface CollectOptions {
  /** Collect by the present metadata, even if it is not the one that was there before. */
  readonly trustMetadata?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((collected: Collected) => void) | undefined;
}

type Resting = NonNullable<SweepOptions['rest']>;

const nothing: Collected = { blobs: 0, bytes: 0 };

export class Collector {
  readonly #deps: CollectorDeps;
  /** Needs that ended, and whose parts were not looked at yet. */
  #ended: Referrer[] = [];
  /** More needs ended than are remembered one by one. */
  #isAllDue = false;
  /** One collection at a time. */
  readonly #turns = new Semaphore(1);
  /** Of `collectAll`, who wait for their turn or for its end. */
  #callersCount = 0;
  readonly #failures: CollectionFailures;
  #cancelSoon: (() => void) | undefined;
  #cancelAll = () => {};
  #isClosed = false;

  constructor(deps: CollectorDeps) {
    this.#deps = deps;
    this.#failures = new CollectionFailures(deps.clock);
  }

  /** Why collections in the background keep failing. Undefined after any collection that has succeeded. */
  get lastingFailure(): Error | undefined {
    return this.#failures.lasting;
  }

  /** From now on all parts are looked at regularly, too. */
  start(): void {
    this.#collectAllAfter(limits.firstCollectionMilliseconds);
  }

  #collectAllAfter(milliseconds: number): void {
    this.#cancelAll = this.#deps.clock.after(milliseconds, () => {
      const looking = this.#deps.scansAll()
        ? this.#inBackground(() => this.#lookAtAll(limits.backgroundRestMillisecondsMax))
        : Promise.resolve();
      void looking.then(() => {
        if (!this.#isClosed) this.#collectAllAfter(limits.collectionMilliseconds);
      });
    });
  }

  /** Has the parts looked at that something needed until now. */
  release(need: Referrer): void {
    if (this.#isClosed) return;
    if (this.#ended.length < limits.releasedRootsCountMax) this.#ended.push(need);
    else this.#isAllDue = true;
    this.#lookSoon(limits.collectionDelayMilliseconds);
  }

  #lookSoon(milliseconds: number): void {
    if (this.#isClosed) return;
    this.#cancelSoon ??= this.#deps.clock.after(milliseconds, () => {
      this.#cancelSoon = undefined;
      void this.#inBackground(() => this.#lookAtEnded());
    });
  }

  /**
   * Looks at all parts now, and tells from time to time how much was collected. `failed_precondition` when it cannot be
   * found out what is needed.
   */
  async collectAll({ trustMetadata, signal, onProgress }: CollectOptions = {}): Promise<Collected> {
    this.#callersCount++;
    try {
      return await this.#turns.run(async () => {
        if (trustMetadata) await this.#deps.witness.trust();
        const collected = await this.#lookAtAll(undefined, signal, onProgress);
        this.#failures.clear();
        return collected;
      });
    } finally {
      this.#callersCount--;
    }
  }

  /** Waits for the step under way. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelSoon?.();
    this.#cancelAll();
    await this.#turns.settled();
  }

  async #inBackground(work: () => Promise<Collected>): Promise<void> {
    try {
      await this.#turns.run(work);
      this.#failures.clear();
    } catch (error) {
      if (this.#isClosed) return;
      if (!this.#failures.isRepeat(error as Error)) this.#deps.onFailed(error);
      if (this.#deps.isSuspended()) return this.#failures.clear();
      this.#failures.add(error as Error);
      // The work that has failed is still due, so a retry that succeeds shows that the cause is gone.
      this.#lookSoon(limits.collectionRetryMilliseconds);
    }
  }

  async #lookAtEnded(): Promise<Collected> {
    if (!this.#isAllDue) {
      const rest = this.#resting(limits.collectionRestMillisecondsMax);
      await this.#deps.witness.check(() => rest(false));
      this.#report(await this.#collectEnded(false));
    }
    return this.#isAllDue ? this.#lookAtAll(limits.collectionRestMillisecondsMax) : nothing;
  }

  async #collectEnded(isLookingAtAll: boolean, signal?: AbortSignal): Promise<Collected> {
    const rest = this.#resting(limits.collectionRestMillisecondsMax, signal);
    const ended = this.#ended;
    this.#ended = [];
    let collected = nothing;
    try {
      for (let parts = new Map<string, BlobHash>(), next = 0; next < ended.length; parts = new Map()) {
        const marks = new PassedMarks((hash) => {
          if (parts.size < limits.gcCandidatesCountMax) parts.set(hashKey(hash), hash);
          else this.#isAllDue = true;
        });
        while (next < ended.length && parts.size < limits.gcBatchCountMax) {
          const isWhole = await ended[next++]!.mark(marks);
          // What lies below a missing node is found when all parts are looked at. If such a look has just deleted the node, it may have
          // passed the others.
          if (!isWhole) this.#isAllDue ||= isLookingAtAll;
        }
        collected = sum(collected, await this.#collect([...parts.values()], rest));
      }
      return collected;
    } catch (error) {
      this.#ended = [...ended, ...this.#ended].slice(0, limits.releasedRootsCountMax);
      throw error;
    }
  }

  async #lookAtAll(
    restMax: number | undefined,
    signal?: AbortSignal,
    onProgress?: (collected: Collected) => void,
  ): Promise<Collected> {
    this.#isAllDue = false;
    // Their parts are among all.
    this.#ended = [];
    try {
      return await this.#collectEverything(restMax, signal, onProgress);
    } catch (error) {
      this.#isAllDue = true;
      throw error;
    }
  }

  async #collectEverything(
    restMax: number | undefined,
    signal?: AbortSignal,
    onProgress: (collected: Collected) => void = () => {},
  ): Promise<Collected> {
    const { store, witness, listCandidates = (options) => store.list(options) } = this.#deps;
    const rest = this.#resting(restMax, signal);
    await witness.check(() => rest(false));
    let collected = nothing;
    let after: BlobHash | undefined;
    for (let more = true; more; ) {
      const limit = limits.gcBatchCountMax;
      const parts = await listCandidates({ collectableOnly: true, after, limit });
      collected = sum(collected, await this.#sweep(parts, rest));
      // In a large store this takes long, and who deletes something now wants the space soon.
      if (this.#ended.length > 0) collected = sum(collected, await this.#collectEnded(true, signal));
      onProgress(collected);
      after = parts.at(-1)?.hash;
      more = parts.length === limit;
    }
    return this.#report(collected);
  }

  async #collect(hashes: readonly BlobHash[], rest: Resting): Promise<Collected> {
    let collected = nothing;
    for (let at = 0; at < hashes.length; at += limits.gcBatchCountMax) {
      const step = hashes.slice(at, at + limits.gcBatchCountMax);
      const stats = await this.#deps.store.stat(step);
      const parts = step.map((hash, index) => ({ hash, size: stats[index]?.size ?? 0 }));
      collected = sum(collected, await this.#sweep(parts, rest));
    }
    return collected;
  }

  /** Deletes those of the parts that nothing needs. */
  async #sweep(parts: readonly Pick<Digest, 'hash' | 'size'>[], rest: Resting): Promise<Collected> {
    const hashes = parts.map(({ hash }) => hash);
    const deleted = new Set((await this.#deps.retaining.sweep(hashes, { rest })).map(hashKey));
    const bytes = parts.reduce((total, { hash, size }) => total + (deleted.has(hashKey(hash)) ? size : 0), 0);
    await rest(false);
    return { blobs: deleted.size, bytes };
  }

  /**
   * Leaves most of the time to others, with rests of at most so many milliseconds, unless somebody waits, or it is undefined. Fails when the
   * collection has to end.
   */
  #resting(restMax: number | undefined, signal?: AbortSignal): Resting {
    const pace = new Throttle(this.#deps.clock, this.#deps.background);
    return async (isAwaited) => {
      if (this.#isClosed) throw new CairnError('unavailable', 'the collection was ended');
      refuseWhenCanceled(signal);
      if (restMax === undefined || isAwaited || this.#callersCount > 0) return nextTurn();
      // Who deletes something wants the space soon.
      await pace.rest(this.#ended.length > 0 ? limits.collectionRestMillisecondsMax : restMax);
    };
  }

  #report(collected: Collected): Collected {
    if (collected.blobs > 0) this.#deps.onCollected(collected);
    return collected;
  }
}

function sum(a: Collected, b: Collected): Collected {
  return { blobs: a.blobs + b.blobs, bytes: a.bytes + b.bytes };
}

/** Codes of damage, and of states that only an operator ends. One retry confirms them. */
const permanentCodes = ['failed_precondition', 'corrupt'];

/** Distinguishes persistent GC failures from transient ones, such as an election or the restart of another node. */
class CollectionFailures {
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** The failures since the last success. `permanentSince` is undefined unless the last one has a permanent code. */
  #streak: { readonly last: Error; readonly since: number; readonly permanentSince: number | undefined } | undefined;
  #lasting: Error | undefined;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /** The latest failure that is known to last. */
  get lasting(): Error | undefined {
    return this.#lasting;
  }

  isRepeat(error: Error): boolean {
    return error.message === this.#streak?.last.message;
  }

  add(error: Error): void {
    const now = this.#clock.monotonic();
    const since = this.#streak?.since ?? now;
    const isPermanent = permanentCodes.includes(errorCode(error));
    const permanentSince = isPermanent ? (this.#streak?.permanentSince ?? now) : undefined;
    this.#streak = { last: error, since, permanentSince };
    const isConfirmed = now - (permanentSince ?? now) >= limits.collectionRetryMilliseconds;
    if (isConfirmed || now - since >= limits.collectionOutageMilliseconds) this.#lasting = error;
  }

  clear(): void {
    this.#streak = undefined;
    this.#lasting = undefined;
  }
}
