// Keeps the chunk claims in step with the store, in the background. It releases the claims of a blob right after the
// blob is deleted or replaced. It checks all claims and all chunked blobs soon after the start, once a day, and whenever
// a blob is found damaged, since that blob may be a chunk of any number of others.

import { Semaphore } from '../base/async/semaphore.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, hashesEqual, hashKey, hashOfKey } from '../base/digest.js';
import { limits } from '../base/limits.js';
import type { KvStore } from '../meta/kv.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';
import { type CheckChunkedDeps, checkChunked, restoreChunked } from './check-chunked.js';
import { allClaims } from './claim-rows.js';
import type { Pacer } from './pacer.js';

export interface ClaimTrackerDeps extends CheckChunkedDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly pacer: Pacer;
  onFailed(error: unknown): void;
}

export class ClaimTracker {
  /** Blobs whose claims may be unneeded, and damaged chunked blobs that may become whole again, by `hashKey`. */
  readonly #unchunked = new Set<string>();
  readonly #damaged = new Set<string>();
  readonly #releases = new Semaphore(1);
  readonly #checks = new Semaphore(1);
  readonly #releaseTimer: EarliestTimer;
  readonly #checkTimer: EarliestTimer;
  readonly #recheckTimer: EarliestTimer;
  #unsubscribe = () => {};
  #isClosed = false;

  constructor(private readonly deps: ClaimTrackerDeps) {
    const { clock, pacer } = deps;
    const timer = (work: () => Promise<void>): EarliestTimer => {
      const created = new EarliestTimer(clock, () =>
        work().catch((error: unknown) => {
          if (this.#isClosed) return;
          deps.onFailed(error);
          created.set(limits.claimCheckRetryMilliseconds);
        }),
      );
      return created;
    };
    this.#releaseTimer = timer(() => this.releasePending());
    this.#checkTimer = timer(async () => {
      // A store that is still loading calls `onMissedChanges` afterwards.
      if (Number.isFinite(deps.backend.store.chunkedCount)) await this.checkAll(pacer.pauser('soon'));
    });
    this.#recheckTimer = timer(() => this.recheckDamaged(pacer.pauser('soon')));
  }

  start(): void {
    this.#unsubscribe = this.deps.backend.store.subscribe({
      onUnchunked: (hash) => this.scheduleRelease(hash),
      onDamaged: () => this.scheduleCheck(),
      onMissedChanges: () => this.#checkTimer.set(limits.firstClaimCheckMilliseconds),
    });
    this.#checkTimer.set(limits.firstClaimCheckMilliseconds);
  }

  /** Call this when a blob's claim may no longer be needed. */
  scheduleRelease(hash: BlobHash, delayMilliseconds = 0): void {
    if (this.#unchunked.size < limits.pendingClaimsCountMax) this.#unchunked.add(hashKey(hash));
    else this.#checkTimer.set(limits.claimCheckRetryMilliseconds);
    this.#releaseTimer.set(delayMilliseconds);
  }

  /** Call this when a chunk may have been lost. */
  scheduleCheck(): void {
    if (this.deps.backend.store.chunkedCount > 0) this.#checkTimer.set(0);
  }

  /** Releases the claims of the blobs that were deleted or replaced before the call, except for blobs being read. */
  releasePending(): Promise<void> {
    return this.#releases.run(async () => {
      for (const key of [...this.#unchunked]) {
        if (this.#isClosed) return;
        this.#unchunked.delete(key);
        await this.#release(hashOfKey(key));
      }
    });
  }

  async #release(hash: BlobHash): Promise<void> {
    let isSettled = false;
    try {
      isSettled = await this.deps.claims.release(hash);
    } finally {
      if (!isSettled) this.scheduleRelease(hash, limits.claimRetryMilliseconds);
    }
  }

  /** Checks every chunked blob, and then every claim. One blob's failure is thrown only after the others are checked. */
  checkAll(pause: Pause): Promise<void> {
    return this.#checks.run(async () => {
      const failures: unknown[] = [];
      const attempt = async (work: Promise<void>) => {
        await work.catch((error: unknown) => failures.length > 0 || failures.push(error));
        await pause();
      };
      const { store } = this.deps.backend;
      this.#checkTimer.set(limits.claimCheckMilliseconds);
      for (let after: BlobHash | undefined; store.chunkedCount > 0; ) {
        const { blobs, next } = await store.listStored({ after, chunkedOnly: true });
        for (const { hash } of blobs) await attempt(this.#check(hash, pause));
        if (next === undefined) break;
        after = next;
      }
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

  async #check(hash: BlobHash, pause: Pause): Promise<void> {
    if (await checkChunked(this.deps, hash, pause)) {
      this.#damaged.delete(hashKey(hash));
      return;
    }
    // The daily check covers the blobs beyond the limit.
    if (this.#damaged.size < limits.pendingClaimsCountMax) this.#damaged.add(hashKey(hash));
    this.#recheckTimer.set(limits.claimCheckRetryMilliseconds);
  }

  /** Checks whether the damaged blobs have their chunks again. */
  recheckDamaged(pause: Pause): Promise<void> {
    return this.#checks.run(async () => {
      for (const key of [...this.#damaged]) await this.#check(hashOfKey(key), pause).then(pause);
    });
  }

  /** The caller must stop the pacer first. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    for (const timer of [this.#releaseTimer, this.#checkTimer, this.#recheckTimer]) timer.close();
    await Promise.all([this.#releases.settled(), this.#checks.settled()]);
  }
}

/** Runs a task once after the shortest of the delays that it is given. Calls during a run share one further run. */
class EarliestTimer {
  readonly #runs = new Semaphore(1);
  #pending: { readonly delay: number; readonly cancel: () => void } | undefined;
  #isClosed = false;

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    /** Must not reject. */
    private readonly task: () => Promise<void>,
  ) {}

  set(delay: number): void {
    if (this.#isClosed || (this.#pending !== undefined && this.#pending.delay <= delay)) return;
    this.#pending?.cancel();
    const cancel = this.clock.after(delay, () => {
      this.#pending = undefined;
      if (this.#runs.waitingCount === 0) void this.#runs.run(async () => this.#isClosed || this.task());
    });
    this.#pending = { delay, cancel };
  }

  close(): void {
    this.#isClosed = true;
    this.#pending?.cancel();
  }
}
