// The garbage collector: mark and sweep over the collectable blobs. It schedules two kinds of run, one at a time:
//   - an incremental run, soon after a root is released (a deleted file, a failed upload), over the blobs of that root;
//   - a full scan, shortly after startup, once a day and on `collectAll`, which also finds garbage left by a crash.
//
// GC roots are rows of the metadata. With lost or foreign metadata every collectable blob would look like garbage, so
// each run first asks `StoreTrust`.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Semaphore } from '../../base/async/semaphore.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Task, Urgency } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { StoreTrust } from '../trust/store-trust.js';
import { CallbackMarks } from './marks.js';
import type { RetainingStore, SweepOptions } from './retaining-store.js';
import type { Referrer } from './root.js';

/** Delay from releasing a GC root to collecting its blobs, so that roots released close together share one run. */
export const gcDelayMilliseconds = 2000;
/** GC that keeps failing this long is reported, even if the error is usually transient. */
export const gcOutageMilliseconds = 10 * 60_000;
/** Delay from startup to the first full GC, which avoids the startup load, and the interval after that. */
export const firstFullGcMilliseconds = 60_000;
const fullGcMilliseconds = 24 * 3_600_000;
/** Released roots tracked for incremental GC. Beyond this, a full GC runs. */
const releasedRootsCountMax = 100_000;

export interface Collected {
  readonly blobs: number;
  readonly bytes: number;
}

export interface CollectorDeps {
  readonly store: Pick<BlobStore, 'list' | 'stat'>;
  /** Lists the collectable blobs. By default `store.list`; a cluster also lists what failed writes left on single nodes. */
  readonly listCandidates?: BlobStore['list'] | undefined;
  readonly retaining: Pick<RetainingStore, 'sweep' | 'findGarbage'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly trust: Pick<StoreTrust, 'state' | 'check' | 'acceptMetadata' | 'acceptLoss'>;
  /** Called when an operator accepts other metadata or a loss, which outdates the marks. */
  onAccepted(): void;
  /** Whether this server runs the periodic full scans. Of the servers that share blobs, only one does. */
  scansAll(): boolean;
  readonly onCollected: (collected: Collected) => void;
  readonly tasks: TaskRunner;
}

/** An operator's decisions, which end the distrust of `StoreTrust`. */
interface Acceptance {
  readonly trustMetadata?: boolean | undefined;
  readonly acceptLoss?: boolean | undefined;
}

export interface CollectOptions extends Acceptance {
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((collected: Collected) => void) | undefined;
}

type Pause = NonNullable<SweepOptions['pause']>;

const nothing: Collected = { blobs: 0, bytes: 0 };

export class Collector {
  /** Released referrers whose blobs have not been checked yet. */
  #released: Referrer[] = [];
  /** Set when incremental runs cannot cover the garbage, for example because `#released` overflowed. */
  #isFullScanDue = false;
  /** The runs in flight that have taken over released roots. */
  #collectionsCount = 0;
  readonly #hastening = new SingleFlight<void>();
  readonly #lock = new Semaphore(1);
  readonly #failures: CollectionFailures;
  readonly #task: Task;
  /** When the next periodic full scan is due, in monotonic time. */
  #periodicScanAt = Number.POSITIVE_INFINITY;

  constructor(private readonly deps: CollectorDeps) {
    this.#failures = new CollectionFailures(deps.clock);
    this.#task = deps.tasks.add({
      name: 'gc',
      intervalMilliseconds: () => this.#periodicScanAt - deps.clock.monotonic(),
      retryMilliseconds: gcLimits.gcRetryMilliseconds,
      backlog: () => this.#released.length,
      hasFailureCondition: true,
      run: () => this.#runInBackground(),
    });
  }

  /** The error with which background runs keep failing. Any successful run clears it. */
  get persistentFailure(): Error | undefined {
    return this.#failures.persistent;
  }

  start(): void {
    this.#periodicScanAt = this.deps.clock.monotonic() + firstFullGcMilliseconds;
    this.#task.wake(firstFullGcMilliseconds);
  }

  /** Computes the marks, so that this server's first deletion does not have to. */
  async #markAhead(): Promise<void> {
    try {
      await this.#sweep([], this.#pauser('idle'));
    } catch {
      // The first run that needs the marks tries again, and reports its failure.
    }
  }

  /** Schedules an incremental run over the blobs that the referrer used to reference. */
  release(referrer: Referrer): void {
    if (this.#task.isClosed) return;
    if (this.#released.length < releasedRootsCountMax) this.#released.push(referrer);
    else this.#isFullScanDue = true;
    this.#scheduleRun();
  }

  /** For a write that lacks space: collects the released roots without delay or pauses. Returns whether any are left. */
  hasten(): boolean {
    const isPending = this.#released.length > 0 || this.#isFullScanDue || this.#collectionsCount > 0;
    if (!isPending || this.#task.isRetrying || this.deps.trust.state !== 'trusted') return false;
    void this.#hastening.run(0, () => this.#task.hurry(() => this.#task.join()));
    return true;
  }

  /** Like `hasten`, and resolves when the roots that were released before the call are collected, or that has failed. */
  collectReleased(): Promise<void> {
    return this.#task.hurry(() => this.#task.runNow());
  }

  #scheduleRun(): void {
    this.#task.wake(this.#task.isRetrying ? gcLimits.gcRetryMilliseconds : gcDelayMilliseconds);
  }

  /** Runs a full scan now, unthrottled. Fails with `failed_precondition` if reachability cannot be determined. */
  async collectAll({ signal, onProgress, ...acceptance }: CollectOptions = {}): Promise<Collected> {
    return this.#forCaller(async () => {
      await this.#accept(acceptance);
      const collected = await this.#fullScan('now', signal, onProgress).catch((error: unknown) => {
        // Background runs turn a lasting failure into a health condition.
        if (permanentCodes.includes(errorCode(error))) this.#scheduleRun();
        throw error;
      });
      this.#failures.clear();
      return collected;
    });
  }

  /** Counts the collectable blobs that no root references. After `collectAll`, these are the ones that something holds. */
  async countGarbage(signal?: AbortSignal): Promise<number> {
    const pause = this.#pauser('now', signal);
    let count = 0;
    for await (const candidates of this.#candidates()) {
      if (candidates.length > 0)
        count += (await this.deps.retaining.findGarbage(candidates.map(({ hash }) => hash))).length;
      await pause(false);
    }
    return count;
  }

  /** Like `collectAll`, without the scan. */
  accept(acceptance: Acceptance): Promise<void> {
    return this.#forCaller(() => this.#accept(acceptance));
  }

  async #accept({ trustMetadata, acceptLoss }: Acceptance): Promise<void> {
    const { trust, onAccepted } = this.deps;
    if (trustMetadata || acceptLoss) onAccepted();
    if (trustMetadata) await trust.acceptMetadata();
    if (acceptLoss) await trust.acceptLoss();
  }

  #forCaller<T>(work: () => Promise<T>): Promise<T> {
    return this.#task.hurry(() => this.#lock.run(work));
  }

  async close(): Promise<void> {
    await this.#task.close();
    await this.#lock.settled();
  }

  async #runInBackground(): Promise<void> {
    const { clock, trust } = this.deps;
    const isPeriodic = clock.monotonic() >= this.#periodicScanAt;
    try {
      await this.#lock.run(() => (isPeriodic ? this.#collectPeriodically() : this.#collectDue()));
      this.#failures.clear();
    } catch (error) {
      if (this.#task.isClosed) return;
      if (trust.state === 'trusted') {
        this.#failures.add(error as Error);
        // The failed work is still due, so a successful retry proves that the cause is gone.
        throw error;
      }
      // Distrust has a health condition of its own, and lasts until an operator acts.
      this.#failures.clear();
      this.#task.warn(error);
    } finally {
      if (isPeriodic) this.#periodicScanAt = clock.monotonic() + fullGcMilliseconds;
    }
  }

  async #collectPeriodically(): Promise<Collected> {
    if (this.deps.scansAll()) return this.#fullScan('idle');
    await this.#markAhead();
    return this.#released.length > 0 || this.#isFullScanDue ? this.#collectDue() : nothing;
  }

  async #collectDue(): Promise<Collected> {
    if (!this.#isFullScanDue) {
      const pause = this.#pauser('soon');
      await this.deps.trust.check(() => pause(false));
      this.#report(await this.#collectReleased(false));
    }
    return this.#isFullScanDue ? this.#fullScan('soon') : nothing;
  }

  async #collectReleased(isFullScan: boolean, signal?: AbortSignal): Promise<Collected> {
    const pause = this.#pauser('soon', signal);
    const released = this.#released;
    this.#released = [];
    this.#collectionsCount++;
    let collected = nothing;
    try {
      for (let candidates = new Map<string, BlobHash>(), next = 0; next < released.length; candidates = new Map()) {
        const marks = new CallbackMarks((hash) => {
          if (candidates.size < gcLimits.gcCandidatesCountMax) candidates.set(hashKey(hash), hash);
          else this.#isFullScanDue = true;
        });
        while (next < released.length && candidates.size < gcLimits.gcBatchCountMax) {
          const isWhole = await released[next++]!.mark(marks);
          // Only a full scan finds the blobs below a missing tree node. If the running scan has just deleted that node,
          // it may already have passed those blobs, so another scan is due.
          if (!isWhole) this.#isFullScanDue ||= isFullScan;
        }
        collected = sum(collected, await this.#collect([...candidates.values()], pause));
      }
      return collected;
    } catch (error) {
      this.#released = [...released, ...this.#released].slice(0, releasedRootsCountMax);
      throw error;
    } finally {
      this.#collectionsCount--;
    }
  }

  async #fullScan(
    urgency: Urgency,
    signal?: AbortSignal,
    onProgress?: (collected: Collected) => void,
  ): Promise<Collected> {
    const takenCount = Number(this.#isFullScanDue || this.#released.length > 0);
    this.#collectionsCount += takenCount;
    this.#isFullScanDue = false;
    // The full scan covers their blobs.
    this.#released = [];
    try {
      return await this.#sweepAll(urgency, signal, onProgress);
    } catch (error) {
      this.#isFullScanDue = true;
      throw error;
    } finally {
      this.#collectionsCount -= takenCount;
    }
  }

  async #sweepAll(
    urgency: Urgency,
    signal?: AbortSignal,
    onProgress: (collected: Collected) => void = () => {},
  ): Promise<Collected> {
    const { trust } = this.deps;
    const pause = this.#pauser(urgency, signal);
    await trust.check(() => pause(false));
    let collected = nothing;
    for await (const candidates of this.#candidates()) {
      collected = sum(collected, await this.#sweep(candidates, pause));
      // A full scan of a large store is slow, and must not delay freeing the space of fresh deletes.
      if (this.#released.length > 0) collected = sum(collected, await this.#collectReleased(true, signal));
      onProgress(collected);
    }
    return this.#report(collected);
  }

  /** Yields all collectable blobs, in batches. */
  async *#candidates(): AsyncGenerator<readonly Digest[]> {
    const { store, listCandidates = (options) => store.list(options) } = this.deps;
    let after: BlobHash | undefined;
    for (let more = true; more;) {
      const limit = gcLimits.gcBatchCountMax;
      const candidates = await listCandidates({ collectableOnly: true, after, limit });
      yield candidates;
      after = candidates.at(-1)?.hash;
      more = candidates.length === limit;
    }
  }

  async #collect(hashes: readonly BlobHash[], pause: Pause): Promise<Collected> {
    let collected = nothing;
    for (let at = 0; at < hashes.length; at += gcLimits.gcBatchCountMax) {
      const step = hashes.slice(at, at + gcLimits.gcBatchCountMax);
      const stats = await this.deps.store.stat(step);
      const candidates = step.map((hash, index) => ({ hash, size: stats[index]?.size ?? 0 }));
      collected = sum(collected, await this.#sweep(candidates, pause));
    }
    return collected;
  }

  async #sweep(candidates: readonly Pick<Digest, 'hash' | 'size'>[], pause: Pause): Promise<Collected> {
    const hashes = candidates.map(({ hash }) => hash);
    const deleted = new Set((await this.deps.retaining.sweep(hashes, { pause })).map(hashKey));
    const bytes = candidates.reduce((total, { hash, size }) => total + (deleted.has(hashKey(hash)) ? size : 0), 0);
    await pause(false);
    return { blobs: deleted.size, bytes };
  }

  /** Returns the function with which a run paces itself. It throws if the run has to stop. */
  #pauser(urgency: Urgency, signal?: AbortSignal): Pause {
    // Shorter pauses while there are fresh deletes, so that their space is freed soon.
    const paced = this.#task.pacer(() => (urgency === 'idle' && this.#released.length > 0 ? 'soon' : urgency), signal);
    const hurried = this.#task.pacer('now', signal);
    return async (isAwaited) => {
      await (isAwaited ? hurried() : paced());
      await nextTurn();
    };
  }

  #report(collected: Collected): Collected {
    if (collected.blobs > 0) this.deps.onCollected(collected);
    return collected;
  }
}

function sum(a: Collected, b: Collected): Collected {
  return { blobs: a.blobs + b.blobs, bytes: a.bytes + b.bytes };
}

/** Errors that need an operator. They count as persistent after one failed retry. */
const permanentCodes = ['failed_precondition', 'corrupt'];

/** Distinguishes persistent GC failures from transient ones, such as an election or the restart of another node. */
class CollectionFailures {
  /** The failures since the last success. `permanentSince` is undefined unless the last one has a permanent code. */
  #streak: { readonly since: number; readonly permanentSince: number | undefined } | undefined;
  #persistent: Error | undefined;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  get persistent(): Error | undefined {
    return this.#persistent;
  }

  add(error: Error): void {
    const now = this.clock.monotonic();
    const since = this.#streak?.since ?? now;
    const isPermanent = permanentCodes.includes(errorCode(error));
    const permanentSince = isPermanent ? (this.#streak?.permanentSince ?? now) : undefined;
    this.#streak = { since, permanentSince };
    const isConfirmed = now - (permanentSince ?? now) >= gcLimits.gcRetryMilliseconds;
    if (isConfirmed || now - since >= gcOutageMilliseconds) this.#persistent = error;
  }

  clear(): void {
    this.#streak = undefined;
    this.#persistent = undefined;
  }
}
