// Scrubbing: rereads all blobs to find latent damage while another copy may still exist. The scrubber checks one of 256
// hash ranges at a time, always the least recently checked, so restarts cannot starve a range. In the background it
// spreads the ranges evenly over a round and throttles its disk use. `scrubNow` checks all ranges unthrottled.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { allDone } from '../../../base/async/all-done.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, type Digest, formatHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { taskLimits } from '../../../base/limits/task.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import type { LocalStore } from '../local-store.js';
import {
  emptyScrubRecord,
  hashBeforeRange,
  type RangeInProgress,
  type ScrubRecord,
  type ScrubRecordStorage,
  scrubRangeCount,
} from '../scrub-record.js';
import type { StoreReport } from '../store-report.js';

/** Longest time that a full-speed scrub runs without yielding the event loop. */
const scrubTurnMillisecondsMax = 5;
/** Concurrent blob reads of an on-demand scrub. */
const scrubConcurrencyMax = 8;
/** Unreadable blobs that are logged individually, per shard of the store. */
const scrubUnreadableLoggedCountMax = 10;

export interface ScrubberDeps {
  readonly store: Pick<LocalStore, 'list' | 'listDamaged' | 'scrub' | 'damagedCount'>;
  readonly place: ScrubRecordStorage;
  readonly clock: Clock;
  readonly tasks: TaskRunner;
  readonly report: StoreReport;
  /** Checks the key records whose keys start with this byte. Undefined if the store has none. */
  readonly checkKeyRecords?: ((firstByte: number) => Promise<void>) | undefined;
  /** Called for each damaged blob, to restore it from another replica. Must not throw. */
  readonly repair?: ((hash: BlobHash) => Promise<void>) | undefined;
}

export interface Scrubbed {
  readonly blobs: number;
  readonly bytes: number;
  readonly damaged: number;
  /** Blobs whose reads failed with an I/O error. They may be intact, and are not quarantined. */
  readonly unreadable: number;
}

export interface ScrubState {
  /** All blobs not counted below were intact at this time or later, in Unix milliseconds. 0 before a full round. */
  readonly checkedSince: number;
  /** The fraction of the store that has been checked at least once. */
  readonly checkedPart: number;
  readonly damaged: number;
  readonly unreadable: number;
}

export interface ScrubOptions {
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((scrubbed: Scrubbed) => void) | undefined;
}

const { scrubRoundMilliseconds: roundTime } = taskLimits;
const rangeTime = roundTime / scrubRangeCount;

export class Scrubber {
  #record: ScrubRecord;
  #isSaved = true;
  #savedAt: number;
  readonly #turns = new Semaphore(1);
  readonly #task: Task;

  private constructor(
    private readonly deps: ScrubberDeps,
    record: ScrubRecord,
    /** Set if the store was new and empty at this time. */
    private readonly emptyAt: number | undefined,
  ) {
    this.#record = record;
    this.#savedAt = deps.clock.monotonic();
    this.#task = deps.tasks.add({
      name: 'scrub',
      intervalMilliseconds: () => this.#dueIn(),
      retryMilliseconds: taskLimits.taskSlowRetryMilliseconds,
      backlog: () => this.#record.checkedAt.filter((time) => time <= deps.clock.now() - roundTime).length,
      run: () => this.#turns.run(() => this.#checkNext()),
    });
  }

  static async open(deps: ScrubberDeps): Promise<Scrubber> {
    const record = await deps.place.read().catch((err: unknown) => {
      if (errorCode(err) !== 'corrupt') throw err;
      deps.report('warn', 'the scrub record is damaged; scrubbing starts over', { err });
      return undefined;
    });
    const isNew = record === undefined && (await deps.store.list({ limit: 1 })).length === 0;
    return new Scrubber(deps, record ?? emptyScrubRecord, isNew ? deps.clock.now() : undefined);
  }

  /** Starts background scrubbing. */
  start(): void {
    this.#task.wake(taskLimits.scrubDelayMilliseconds);
  }

  get state(): ScrubState {
    const { checkedAt, unreadable } = this.#record;
    return {
      checkedSince: Math.min(...checkedAt),
      checkedPart: checkedAt.filter((time) => time > 0).length / scrubRangeCount,
      damaged: this.deps.store.damagedCount,
      unreadable: unreadable.reduce((sum, count) => sum + count, 0),
    };
  }

  /** The blob, if stored, was intact at this time or later, in Unix milliseconds. Undefined if never checked. */
  checkedSince(hash: BlobHash): number | undefined {
    const { checkedAt, inProgress } = this.#record;
    const range = hash[0]!;
    if (inProgress?.range === range && inProgress.after && Buffer.compare(hash, inProgress.after) <= 0)
      return inProgress.began;
    return checkedAt[range] || undefined;
  }

  /** Checks every blob as fast as possible. Throws `canceled` if the signal aborts. */
  async scrubNow({ signal, onProgress = () => {} }: ScrubOptions = {}): Promise<Scrubbed> {
    let total: Scrubbed = { blobs: 0, bytes: 0, damaged: 0, unreadable: 0 };
    await this.#task.hurry(() =>
      this.#turns.run(async () => {
        // Blobs that were checked before the call are checked again.
        this.#change({ inProgress: undefined });
        for (const range of this.#byAge()) {
          await this.#checkRange(range, signal, (found) => {
            total = sum(total, found);
            onProgress(total);
          });
        }
      }),
    );
    return total;
  }

  /** Stops at the next piece of a blob, and saves the record. */
  async close(): Promise<void> {
    await this.#task.close();
    await this.#turns.settled();
    if (!this.#isSaved) await this.#save();
  }

  /** The delay before the next range; 0 if a range is overdue. */
  #dueIn(): number {
    const { checkedAt } = this.#record;
    const now = this.deps.clock.now();
    if (Math.min(...checkedAt) <= now - roundTime) return 0;
    // The system's clock may have been set back.
    return Math.min(rangeTime, Math.max(0, Math.max(...checkedAt) + rangeTime - now));
  }

  /** All ranges, least recently checked first. */
  #byAge(): number[] {
    const { checkedAt } = this.#record;
    return [...checkedAt.keys()].sort((a, b) => checkedAt[a]! - checkedAt[b]!);
  }

  #change(change: Partial<ScrubRecord>): void {
    this.#record = { ...this.#record, ...change };
    this.#isSaved = false;
  }

  async #checkNext(): Promise<void> {
    const { emptyAt } = this;
    const { checkedAt, inProgress } = this.#record;
    // A first round would only reread what a new store has just verified and written, and slow down its filling.
    if (emptyAt && checkedAt.includes(0)) this.#change({ checkedAt: checkedAt.map((time) => time || emptyAt) });
    else await this.#checkRange(inProgress?.range ?? this.#byAge()[0]!, undefined, () => {});
  }

  /** Checks a range, or resumes the one in progress. */
  async #checkRange(range: number, signal: AbortSignal | undefined, onFound: (found: Scrubbed) => void): Promise<void> {
    const { store, clock } = this.deps;
    let at: RangeInProgress = this.#record.inProgress ?? {
      range,
      began: clock.now(),
      after: undefined,
      unreadable: 0,
    };
    const rest = this.#throttle(signal);
    await this.#recheckDamaged(range, rest);
    for (let isLast = false; !isLast;) {
      this.#task.throwIfStopped(signal);
      const listed = await store.list({
        after: at.after ?? hashBeforeRange(range),
        limit: taskLimits.scrubListCountMax,
      });
      const digests = listed.filter(({ hash }) => hash[0] === range);
      isLast = digests.length < taskLimits.scrubListCountMax;
      while (digests.length > 0) {
        this.#task.throwIfStopped(signal);
        const group = digests.splice(0, this.#task.isHurried ? scrubConcurrencyMax : 1);
        // If one check fails, wait for the others, so that the store can be closed safely.
        const checks = group.map((digest) => this.#check(digest, at.unreadable, rest));
        const found = (await allDone<Scrubbed[]>(checks)).reduce(sum);
        at = { ...at, after: group.at(-1)!.hash, unreadable: at.unreadable + found.unreadable };
        this.#change({ inProgress: at });
        this.#task.progress();
        onFound(found);
        await this.#saveSometimes();
      }
    }
    await this.deps.checkKeyRecords?.(range);
    const { checkedAt, unreadable } = this.#record;
    this.#change({
      checkedAt: checkedAt.with(range, at.began),
      unreadable: unreadable.with(range, at.unreadable),
      inProgress: undefined,
    });
    await this.#saveSometimes();
  }

  /** A blob may have been marked while its file was away only briefly. */
  async #recheckDamaged(range: number, rest: (bytes: number) => Promise<void>): Promise<void> {
    const { store } = this.deps;
    const [limit, end] = [taskLimits.scrubListCountMax, hashBeforeRange(range + 1)];
    for (let after = hashBeforeRange(range); store.damagedCount > 0;) {
      const digests = (await store.listDamaged({ after, limit, end })).filter(({ hash }) => hash[0] === range);
      for (const { hash } of digests) {
        await store.scrub(hash, rest).catch((error: unknown) => {
          if (errorCode(error) !== 'storage') throw error;
        });
        await rest(0);
      }
      if (digests.length < limit) return;
      after = digests.at(-1)!.hash;
    }
  }

  async #check({ hash, size }: Digest, unreadable: number, rest: (bytes: number) => Promise<void>): Promise<Scrubbed> {
    const { store, repair, report } = this.deps;
    const found = { blobs: 1, bytes: size, damaged: 0, unreadable: 0 };
    try {
      if ((await store.scrub(hash, rest)) !== 'damaged') return found;
      await repair?.(hash);
      return { ...found, damaged: 1 };
    } catch (err) {
      if (errorCode(err) !== 'storage') throw err;
      if (unreadable < scrubUnreadableLoggedCountMax) {
        report('error', 'the disk cannot read a blob', { blob: formatHash(hash), err });
      }
      return { ...found, unreadable: 1 };
    }
  }

  /** Returns a throttle to await after each read, which leaves the thread and the disk to other work. */
  #throttle(signal: AbortSignal | undefined): (bytes: number) => Promise<void> {
    const { clock } = this.deps;
    let resumed = clock.monotonic();
    let worked = 0;
    let bytesRead = 0;
    return async (bytes) => {
      this.#task.progress();
      const step = clock.monotonic() - resumed;
      if (this.#task.isHurried) {
        if (step < scrubTurnMillisecondsMax) return;
        await nextTurn();
      } else {
        worked += step;
        bytesRead += bytes;
        const atRate = (1000 * bytesRead) / taskLimits.scrubBytesPerSecondMax - worked;
        if (Math.max(atRate, (taskLimits.backgroundTimeDivisor - 1) * worked) >= taskLimits.scrubPauseMillisecondsMin) {
          await this.#task.rest(worked, atRate);
          worked = 0;
          bytesRead = 0;
        }
      }
      this.#task.throwIfStopped(signal);
      resumed = clock.monotonic();
    };
  }

  async #saveSometimes(): Promise<void> {
    if (this.deps.clock.monotonic() - this.#savedAt >= taskLimits.scrubSaveMilliseconds) await this.#save();
  }

  /** Never rejects: if the record cannot be written, a restart only checks more blobs again. */
  async #save(): Promise<void> {
    const { place, clock, report } = this.deps;
    this.#savedAt = clock.monotonic();
    this.#isSaved = true;
    await place.write(this.#record).catch((err: unknown) => {
      this.#isSaved = false;
      report('warn', 'saving the scrub record failed', { err });
    });
  }
}

function sum(a: Scrubbed, b: Scrubbed): Scrubbed {
  return {
    blobs: a.blobs + b.blobs,
    bytes: a.bytes + b.bytes,
    damaged: a.damaged + b.damaged,
    unreadable: a.unreadable + b.unreadable,
  };
}
