// Bounds the leases durably, so that a cache can evict right after a crash. Now and then it records the expiry of the
// idle blobs, which have not been leased for a while. Before a client learns of a new lease on such a blob, the blob's
// cell is durably removed from the record. After a crash, the cells in the record keep their expiry, and all others get
// a full lease. So new blobs and blobs in steady use cost no write.
//
// A checkpoint flags a cell before it reads the expiry, and a thread that grants a lease raises the expiry before it
// reads the flag. So either the checkpoint sees the lease, or that thread removes the cell from the record.
//
// Main thread only. Checkpoints and removals write one at a time, and concurrent removals share a write.

import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { type SharedLeases, savedExpiry } from './leases.js';
import { cellOf } from './shared-cells.js';

export interface IdleLeaseRecord {
  /** The lease time of the checkpoint. */
  readonly now: number;
  /** The lease duration of the process that wrote it. */
  readonly seconds: number;
  /** Pairs of a cell and its expiry. */
  readonly entries: Uint32Array;
}

/** Each change is durable when it resolves. Calls do not overlap. */
export interface IdleLeaseStorage {
  replace(record: IdleLeaseRecord): Promise<void>;
  removeCells(cells: readonly number[]): Promise<void>;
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
  readonly #lock = new Semaphore(1);
  /** The removal that waits for the lock, and still accepts cells. */
  #next: { readonly cells: Set<number>; readonly done: Promise<void> } | undefined;
  /** The cells that the last checkpoint recorded, or that a failed one may have. */
  #flagged: readonly number[] = [];
  /** After a failed write the storage may hold anything, so the next removal clears it. */
  #isSuspect = false;
  readonly #task: Task;
  #store: Pick<BlobStore, 'list'> | undefined;

  constructor(private readonly deps: IdleLeasesDeps) {
    const { leases, clock, tasks } = deps;
    const seconds = Math.min(limits.leaseCheckpointSecondsMax, leases.seconds / limits.leaseCheckpointDivisor);
    let begunAt = 0;
    this.#task = tasks.add({
      name: 'lease-checkpoint',
      // Listing a very large store must not take most of the time.
      intervalMilliseconds: () =>
        Math.max(1000, 1000 * seconds, limits.backgroundTimeDivisor * (clock.monotonic() - begunAt)),
      run: () => {
        begunAt = clock.monotonic();
        return this.checkpoint(this.#store!);
      },
    });
  }

  /** Loads the record of a process that crashed, which the storage still has. Must precede all leases. */
  recover({ now, seconds, entries }: IdleLeaseRecord): void {
    const { leases } = this.deps;
    // The lease clock resumes at the checkpoint, which extends every lease by the time since then.
    leases.now[0] = now;
    leases.cells.fill(now + Math.max(seconds, leases.seconds) + 1);
    const cells: number[] = [];
    for (let at = 0; at < entries.length; at += 2) {
      leases.cells[entries[at]!] = entries[at + 1]!;
      leases.recorded[entries[at]!] = 1;
      cells.push(entries[at]!);
    }
    this.#flagged = cells;
  }

  /** Takes a checkpoint now, and then periodically. */
  start(store: Pick<BlobStore, 'list'>): void {
    this.#store = store;
    void this.#task.runNow();
  }

  async checkpoint(store: Pick<BlobStore, 'list'>): Promise<void> {
    const { leases } = this.deps;
    const pause = this.#task.pacer('soon');
    const idle: number[] = [];
    const isListed = new Uint8Array(leases.cells.length);
    for (let after: BlobHash | undefined; ; await pause()) {
      const page = await store.list({ after, limit: limits.gcBatchCountMax, withoutChunks: true });
      const idleUntil = this.#idleUntil;
      for (const { hash } of page) {
        const cell = cellOf(hash, leases.cells);
        if (isListed[cell] === 0 && leases.cells[cell]! <= idleUntil) idle.push(cell);
        isListed[cell] = 1;
      }
      if (page.length < limits.gcBatchCountMax) return this.#record(idle);
      after = page.at(-1)!.hash;
    }
  }

  /** A lease that expires by this time is idle. */
  get #idleUntil(): number {
    const { now, seconds } = this.deps.leases;
    return Atomics.load(now, 0) + seconds - Math.ceil(seconds / limits.idleLeaseDivisor);
  }

  #record(candidates: readonly number[]): Promise<void> {
    const { leases, storage } = this.deps;
    return this.#lock.run(async () => {
      if (candidates.length === 0 && this.#flagged.length === 0) return;
      const [now, idleUntil] = [Atomics.load(leases.now, 0), this.#idleUntil];
      const entries = new Uint32Array(2 * candidates.length);
      const isRecorded = new Uint8Array(leases.cells.length);
      const cells: number[] = [];
      const flagged = [...this.#flagged];
      for (const cell of candidates) {
        if (Atomics.exchange(leases.recorded, cell, 1) === 0) flagged.push(cell);
        const expiry = Math.max(Atomics.load(leases.cells, cell), savedExpiry(leases, cell, now));
        if (expiry > Math.max(now, idleUntil)) continue;
        entries[2 * cells.length] = cell;
        entries[2 * cells.length + 1] = expiry;
        isRecorded[cell] = 1;
        cells.push(cell);
      }
      [this.#flagged, this.#isSuspect] = [flagged, true];
      await storage.replace({ now, seconds: leases.seconds, entries: entries.subarray(0, 2 * cells.length) });
      for (const cell of flagged) if (isRecorded[cell] === 0) Atomics.store(leases.recorded, cell, 0);
      [this.#flagged, this.#isSuspect] = [cells, false];
    });
  }

  /** See `Unrecord`. Rejects only if the storage can neither be written nor cleared. */
  unrecord(cells: readonly number[]): Promise<void> {
    if (this.#next === undefined) {
      const batch = new Set<number>();
      const remove = async () => {
        // Lets the requests of this event loop turn join.
        await undefined;
        this.#next = undefined;
        await this.#remove([...batch]);
      };
      this.#next = { cells: batch, done: this.#lock.run(remove) };
    }
    for (const cell of cells) this.#next.cells.add(cell);
    return this.#next.done;
  }

  async #remove(wanted: readonly number[]): Promise<void> {
    const { leases, storage } = this.deps;
    let cells: readonly number[] = wanted.filter((cell) => leases.recorded[cell] === 1);
    if (cells.length === 0) return;
    if (!this.#isSuspect) {
      await storage.removeCells(cells).catch((error: unknown) => {
        this.#isSuspect = true;
        this.#task.warn(error);
      });
    }
    if (this.#isSuspect) {
      await storage.clear();
      [cells, this.#flagged, this.#isSuspect] = [this.#flagged, [], false];
    }
    for (const cell of cells) Atomics.store(leases.recorded, cell, 0);
  }

  /** Afterwards nothing writes to the storage, as long as no lease is granted. */
  async close(): Promise<void> {
    await this.#task.close();
    await this.#lock.run(async () => {
      this.#isSuspect = true;
    });
  }
}
