// Bounds the leases durably, so that a cache can evict right after a crash. Now and then it records the times of the
// idle blobs, which have not been leased for a while. Before a client learns of a new lease on such a blob, the blob is
// durably removed from the record. After a crash, the blobs in the record keep their times, and all others get a full
// lease. So new blobs and blobs in steady use cost no write. A cache that may break leases records all blobs, for their
// LRU order, and removes none.
//
// A checkpoint flags an entry before it reads the expiry, and a thread that grants a lease raises the expiry before it
// reads the flag. So either the checkpoint sees the lease, or that thread removes the blob from the record.
//
// Main thread only. Checkpoints and removals write one at a time, and concurrent removals share a write.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { taskLimits } from '../../base/limits/task.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { isUnneededEntry, registerStoredBlobs } from './lease-census.js';
import { Leases, type SharedLeases } from './leases.js';
import { copyEntry, restoreLeases, type SavedLeases, savedBlobWords } from './saved-leases.js';
import { field, flag } from './use-table.js';

/** Entries of the table of uses that background work visits in one event loop turn. */
const useEntriesPerTurn = 8192;
/** The entries of deleted blobs are removed when the table has grown by this fraction. */
const leaseCensusGrowthFraction = 0.5;
/** A cache that may break leases saves its LRU order, at 16 bytes for each blob, at most this often and this fast. */
const useCheckpointSecondsMin = 10;
const useCheckpointBlobsPerSecond = 2000;
/** A lease is idle once this share of it has passed without a renewal. Only idle leases are recorded durably. */
const idleLeaseDivisor = 4;
/** The interval of the checkpoints of idle leases: this share of the lease duration, up to a maximum. */
const leaseCheckpointDivisor = 16;
const leaseCheckpointSecondsMax = 600;

/** Each change is durable when it resolves. Calls do not overlap. */
export interface IdleLeaseStorage {
  replace(record: SavedLeases): Promise<void>;
  /** Takes the two words of each blob's key. */
  remove(keys: Int32Array): Promise<void>;
  /** Removes the whole record. Needs no free space. */
  clear(): Promise<void>;
}

export interface IdleLeasesDeps {
  readonly leases: SharedLeases;
  readonly storage: IdleLeaseStorage;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: TaskRunner;
}

export class IdleLeases {
  readonly #leases: Leases;
  readonly #lock = new Semaphore(1);
  /** The removal that waits for the lock, and still accepts entries. */
  #next: { readonly entries: Set<number>; readonly done: Promise<void> } | undefined;
  /** The sum of the ranks in the record, which shows whether a blob was used since. Undefined without a record. */
  #ranksSum: number | undefined;
  /** After a failed write the storage may hold anything, so the next removal clears it. */
  #isSuspect = false;
  /** The number of entries at which the next census is due. */
  #censusCount = 0;
  readonly #task: Task;
  #store: Pick<BlobStore, 'list'> | undefined;

  constructor(private readonly deps: IdleLeasesDeps) {
    const { leases, clock, tasks } = deps;
    this.#leases = new Leases(leases);
    let begunAt = 0;
    this.#task = tasks.add({
      name: 'lease-checkpoint',
      // A very large store must not take most of the time.
      intervalMilliseconds: () =>
        Math.max(1000, 1000 * this.#intervalSeconds, taskLimits.backgroundTimeDivisor * (clock.monotonic() - begunAt)),
      run: () => {
        begunAt = clock.monotonic();
        return this.checkpoint(this.#store!);
      },
    });
  }

  get #intervalSeconds(): number {
    const { breaksLeases, seconds, table } = this.#leases;
    if (breaksLeases) return Math.max(useCheckpointSecondsMin, table.count / useCheckpointBlobsPerSecond);
    return Math.min(leaseCheckpointSecondsMax, seconds / leaseCheckpointDivisor);
  }

  /** Loads what the storage has from the previous process. Must precede all leases. */
  async recover(saved: SavedLeases): Promise<void> {
    const { table, breaksLeases, seconds } = this.#leases;
    // Only a checkpoint can stay in the storage, and only if each of its blobs can be removed from it, and the
    // lease that it assumes covers those of this process.
    let staysValid = saved.session !== undefined && saved.blobs.length > 0 && saved.assumed > saved.now + seconds;
    restoreLeases(this.#leases, saved, (entry) => {
      staysValid &&= entry !== 0;
      if (staysValid && !breaksLeases) table.mark(entry, flag.recorded);
    });
    if (staysValid) this.#ranksSum = Number.NaN;
    else await this.#clear();
  }

  /** Takes a checkpoint now, and then periodically. */
  start(store: Pick<BlobStore, 'list'>): void {
    this.#store = store;
    void this.#task.runNow();
  }

  /** Calls must not overlap. */
  async checkpoint(store: Pick<BlobStore, 'list'>): Promise<void> {
    const { table } = this.#leases;
    if (table.count < this.#censusCount) return this.#lock.run(() => this.#record(() => false));
    const census = await registerStoredBlobs(this.#leases, store, this.#task.pacer('soon'));
    // A blob without an entry is now a new one, for which no lease has to be assumed.
    Atomics.store(this.#leases.shared.assumed, 0, 0);
    const isUnneeded = (entry: number) => isUnneededEntry(this.#leases, census, entry);
    try {
      await this.#lock.run(() => this.#record(isUnneeded));
    } finally {
      const isRemovable = (entry: number) => isUnneeded(entry) && !table.has(entry, flag.recorded);
      await inSteps(table.last, (start, end) => table.remove(start, end, isRemovable));
      this.#censusCount = Math.min(table.capacity, (1 + leaseCensusGrowthFraction) * table.count + 1);
    }
  }

  async #record(isUnneeded: (entry: number) => boolean): Promise<void> {
    const leases = this.#leases;
    const { table, now, seconds, breaksLeases, latestExpiry: assumed } = leases;
    const { last } = table;
    const idleUntil = now + seconds - Math.ceil(seconds / idleLeaseDivisor);
    const blobs = new Int32Array(savedBlobWords * last);
    const isRecorded = new Uint8Array(last + 1);
    let [at, ranksSum] = [0, 0];
    await inSteps(last, (start, end) => {
      for (let entry = start; entry < end; entry++) {
        if (!table.has(entry, flag.allocated) || isUnneeded(entry)) continue;
        if (!breaksLeases) {
          // A lease from a longer lease period is recorded too, since the assumed one would be shorter.
          const expiry = leases.expiryAt(entry);
          if (expiry > idleUntil && expiry <= leases.latestExpiry) continue;
          table.mark(entry, flag.recorded);
        }
        isRecorded[entry] = 1;
        at = copyEntry(leases, entry, blobs, at);
        ranksSum += blobs[at - 2]!;
      }
    });
    if (this.#ranksSum === undefined ? at === 0 : breaksLeases && ranksSum === this.#ranksSum) return;
    [this.#ranksSum, this.#isSuspect] = [Number.NaN, true];
    await this.deps.storage.replace({ now, assumed, blobs: blobs.subarray(0, at), cells: new Int32Array(0) });
    [this.#ranksSum, this.#isSuspect] = [ranksSum, false];
    await this.#unflag((entry) => isRecorded[entry] === 0);
  }

  #unflag(test: (entry: number) => boolean): Promise<void> {
    const { table } = this.#leases;
    return inSteps(table.last, (start, end) => {
      for (let entry = start; entry < end; entry++) if (test(entry)) table.unmark(entry, flag.recorded);
    });
  }

  /** See `Unrecord`. Rejects only if the storage can neither be written nor cleared. */
  unrecord(entries: readonly number[]): Promise<void> {
    if (this.#next === undefined) {
      const batch = new Set<number>();
      const remove = async () => {
        // Lets the requests of this event loop turn join.
        await undefined;
        this.#next = undefined;
        await this.#remove([...batch]);
      };
      this.#next = { entries: batch, done: this.#lock.run(remove) };
    }
    for (const entry of entries) this.#next.entries.add(entry);
    return this.#next.done;
  }

  async #remove(wanted: readonly number[]): Promise<void> {
    const { table } = this.#leases;
    const entries = wanted.filter((entry) => table.has(entry, flag.recorded));
    if (entries.length === 0) return;
    if (!this.#isSuspect) {
      const keys = entries.flatMap((entry) => [table.get(entry, field.low), table.get(entry, field.high)]);
      await this.deps.storage.remove(Int32Array.from(keys)).catch((error: unknown) => {
        this.#isSuspect = true;
        this.#task.warn(error);
      });
    }
    if (this.#isSuspect) return this.#clear();
    for (const entry of entries) table.unmark(entry, flag.recorded);
  }

  async #clear(): Promise<void> {
    await this.deps.storage.clear();
    [this.#ranksSum, this.#isSuspect] = [undefined, false];
    await this.#unflag(() => true);
  }

  /** Afterwards nothing writes to the storage, as long as no lease is granted. */
  async close(): Promise<void> {
    await this.#task.close();
    await this.#lock.run(async () => {
      this.#isSuspect = true;
    });
  }
}

/** Covers the entries from 1 to `last`, with one call in each event loop turn. */
async function inSteps(last: number, step: (start: number, end: number) => void): Promise<void> {
  for (let start = 1; start <= last; start += useEntriesPerTurn) {
    if (start > 1) await nextTurn();
    step(start, Math.min(last + 1, start + useEntriesPerTurn));
  }
}
