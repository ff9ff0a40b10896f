// Keeps the chunk claims in step with the store, in the background. It releases the claims of a blob right after the
// blob is deleted or replaced. It checks all claims and all chunked blobs soon after the start, once a day, and whenever
// a blob is found damaged, since that blob may be a chunk of any number of others. A replica also checks one claim
// before it drops an upload as a duplicate of a chunked blob.

import { Semaphore } from '../base/async/semaphore.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, hashesEqual, hashKey, hashOfKey } from '../base/digest.js';
import { errorCode, errorReason } from '../base/errors.js';
import { savingsLimits } from '../base/limits/savings.js';
import type { Task } from '../base/tasks/task.js';
import type { TaskRunner } from '../base/tasks/task-runner.js';
import type { KvStore } from '../meta/kv.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';
import { type CheckChunkedDeps, checkChunked, confirmClaim, restoreChunked } from './check-chunked.js';
import { allClaims } from './claim-rows.js';

/** The delay before a claim that a reader still needs is checked again. */
export const claimRetryMilliseconds = 2000;
/** The delay before the first full check of the claims, and the interval between checks. */
const firstClaimCheckMilliseconds = 2000;
const claimCheckMilliseconds = 24 * 60 * 60_000;

export interface ClaimTrackerDeps extends CheckChunkedDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: TaskRunner;
}

export class ClaimTracker {
  /** Blobs whose claims may be unneeded, and damaged chunked blobs that may become whole again, by `hashKey`. */
  readonly #unchunked = new Set<string>();
  readonly #damaged = new Set<string>();
  readonly #releases = new Semaphore(1);
  readonly #checks = new Semaphore(1);
  readonly #releaseTask: Task;
  readonly #checkTask: Task;
  /** When the next check of everything is due, in monotonic time. */
  #fullCheckAt = Number.POSITIVE_INFINITY;
  #unsubscribe = () => {};

  constructor(private readonly deps: ClaimTrackerDeps) {
    const { clock, tasks } = deps;
    const retryMilliseconds = savingsLimits.claimCheckRetryMilliseconds;
    this.#releaseTask = tasks.add({
      name: 'claim-release',
      retryMilliseconds,
      backlog: () => this.#unchunked.size,
      run: () => this.releasePending(),
    });
    this.#checkTask = tasks.add({
      name: 'claim-check',
      intervalMilliseconds: () => this.#fullCheckAt - clock.monotonic(),
      retryMilliseconds,
      backlog: () => this.#damaged.size,
      run: (task) => this.#checkDue(task.pacer('urgent')),
    });
  }

  async #checkDue(pause: Pause): Promise<void> {
    const { clock, backend } = this.deps;
    const dueAt = this.#fullCheckAt;
    if (clock.monotonic() < dueAt) return this.recheckDamaged(pause);
    this.#fullCheckAt = Number.POSITIVE_INFINITY;
    // A store that is still loading calls `onMissedChanges` afterwards.
    if (!Number.isFinite(backend.store.chunkedCount)) return;
    try {
      await this.checkAll(pause);
    } catch (error) {
      this.#fullCheckAt = dueAt;
      throw error;
    }
  }

  #scheduleFullCheck(milliseconds: number): void {
    this.#fullCheckAt = Math.min(this.#fullCheckAt, this.deps.clock.monotonic() + milliseconds);
    this.#checkTask.wake(milliseconds);
  }

  /** See `Task.hurry`. */
  hurry<T>(work: () => Promise<T>): Promise<T> {
    return this.#checkTask.hurry(work);
  }

  start(): void {
    this.#releaseTask.start();
    const { backend } = this.deps;
    const checkSoon = () => this.#scheduleFullCheck(firstClaimCheckMilliseconds);
    // Other nodes may have released claims of this one while it was offline.
    const unfollow = backend.onCaughtUp?.(() => backend.store.chunkedCount > 0 && checkSoon());
    backend.confirmClaimsWith?.((hash) => confirmClaim(this.deps, hash));
    const unsubscribe = backend.store.subscribe({
      onUnchunked: (hash) => this.scheduleRelease(hash),
      onDamaged: () => this.scheduleCheck(),
      onMissedChanges: checkSoon,
    });
    this.#unsubscribe = () => {
      unsubscribe();
      unfollow?.();
    };
    checkSoon();
  }

  /** Call this when a blob's claim may no longer be needed. */
  scheduleRelease(hash: BlobHash, delayMilliseconds = 0): void {
    if (this.#unchunked.size < savingsLimits.pendingClaimsCountMax) this.#unchunked.add(hashKey(hash));
    else this.#scheduleFullCheck(savingsLimits.claimCheckRetryMilliseconds);
    this.#releaseTask.wake(delayMilliseconds);
  }

  /** Call this when a chunk may have been lost. */
  scheduleCheck(): void {
    if (this.deps.backend.store.chunkedCount > 0) this.#scheduleFullCheck(0);
  }

  /** Releases the claims of the blobs that were deleted or replaced before the call, except for blobs being read. */
  releasePending(): Promise<void> {
    return this.#releases.run(async () => {
      for (const key of [...this.#unchunked]) {
        if (this.#releaseTask.isClosed) return;
        this.#releaseTask.progress();
        this.#unchunked.delete(key);
        await this.#release(hashOfKey(key));
      }
    });
  }

  /** Whether a claim awaits its release. */
  hasPending(): Promise<boolean> {
    return this.#releases.run(async () => this.#unchunked.size > 0);
  }

  async #release(hash: BlobHash): Promise<void> {
    let isSettled = false;
    try {
      isSettled = await this.deps.claims.release(hash);
    } finally {
      if (!isSettled) this.scheduleRelease(hash, claimRetryMilliseconds);
    }
  }

  /** Checks every chunked blob, and then every claim. One blob's failure is thrown only after the others are checked. */
  checkAll(pause: Pause): Promise<void> {
    return this.#checks.run(async () => {
      const failures: unknown[] = [];
      const attempt = async (work: Promise<void>) => {
        await work.catch((error: unknown) => failures.length > 0 || failures.push(error));
        this.#checkTask.progress();
        await pause();
      };
      this.#scheduleFullCheck(claimCheckMilliseconds);
      for await (const hash of this.#chunkedBlobs()) await attempt(this.#check(hash, pause));
      let count = 0;
      let previous: BlobHash | undefined;
      for await (const { blob, writer } of allClaims(this.deps.kv, { pause })) {
        count++;
        const isOurs = ['own', 'departed'].includes(this.deps.backend.writerStatus(writer));
        if (!isOurs || (previous !== undefined && hashesEqual(previous, blob))) continue;
        previous = blob;
        // After a loss, a missing record shows a delete only if this process has seen that delete.
        const mayBeLost = this.deps.trust.state === 'log-lost' && !this.#unchunked.has(hashKey(blob));
        await attempt(mayBeLost ? restoreChunked(this.deps, blob, pause) : this.#release(blob));
      }
      this.deps.claims.count = count;
      if (failures.length > 0) throw failures[0];
    });
  }

  /** For a scrub, which counts the blobs that it cannot read: checks every chunked blob. See `checkChunked` for `whole`. */
  async checkBlobs(pause: Pause, whole?: boolean): Promise<void> {
    for await (const hash of this.#chunkedBlobs()) {
      await this.#check(hash, pause, whole).catch((error: unknown) => {
        if (errorCode(error) !== 'storage' && errorReason(error) !== 'bucket_refused') throw error;
      });
    }
  }

  async *#chunkedBlobs(): AsyncGenerator<BlobHash> {
    const { store } = this.deps.backend;
    for (let after: BlobHash | undefined; store.chunkedCount > 0;) {
      const { blobs, next } = await store.listStored({ after, chunkedOnly: true });
      for (const { hash } of blobs) yield hash;
      if (next === undefined) return;
      after = next;
    }
  }

  async #check(hash: BlobHash, pause: Pause, whole?: boolean): Promise<void> {
    if (await checkChunked(this.deps, hash, pause, whole)) {
      this.#damaged.delete(hashKey(hash));
      return;
    }
    // The daily check covers the blobs beyond the limit.
    if (this.#damaged.size < savingsLimits.pendingClaimsCountMax) this.#damaged.add(hashKey(hash));
    this.#checkTask.wake(savingsLimits.claimCheckRetryMilliseconds);
  }

  /** Checks whether the damaged blobs have their chunks again. */
  recheckDamaged(pause: Pause): Promise<void> {
    return this.#checks.run(async () => {
      for (const key of [...this.#damaged]) await this.#check(hashOfKey(key), pause).then(pause);
    });
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    await Promise.all([this.#releaseTask.close(), this.#checkTask.close()]);
    await Promise.all([this.#releases.settled(), this.#checks.settled()]);
  }
}
