// The participant's state in two-phase deletes: the prepared blobs of each transaction. A prepared blob is hidden from
// callers that would rely on it; a lookup waits for the outcome, and a write aborts the blob's delete. A transaction
// whose initiator falls silent is aborted after `pendingDeleteMilliseconds`.

import { setMaxListeners } from 'node:events';
import { type Clock, sleep } from '../../../base/clock.js';
import type { DeletionCause } from '../../../base/deletion-cause.js';
import type { BlobHash } from '../../../base/digest.js';
import { hashKey } from '../../../base/digest.js';
import { limits } from '../../../base/limits.js';

interface Sweep {
  readonly cause: DeletionCause;
  /** By `hashKey`. */
  blobs: Map<string, BlobHash>;
  readonly ending: AbortController;
}

export interface CondemnedBlobsOptions {
  readonly clock: Pick<Clock, 'after'>;
  /**
   * Called before a timed-out transaction is aborted, since other replicas may have committed it. Retried on failure.
   */
  readonly onLost: (blobs: readonly BlobHash[]) => Promise<void>;
  /**
   * The number of open transactions, in shared memory. While it is 0, workers need not consult this thread for lookups.
   */
  readonly count?: Int32Array | undefined;
}

export class PendingDeletes {
  readonly #options: CondemnedBlobsOptions;
  readonly #sweeps = new Map<string, Sweep>();

  constructor(options: CondemnedBlobsOptions) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#sweeps.size >= limits.pendingDeletesCountMax;
  }

  has(blob: BlobHash): boolean {
    if (this.#sweeps.size === 0) return false;
    const key = hashKey(blob);
    return [...this.#sweeps.values()].some(({ blobs }) => blobs.has(key));
  }

  /** Call this before choosing the blobs to prepare, so that workers consult this thread from then on. */
  begin(name: string, cause: DeletionCause): void {
    const sweep: Sweep = { cause, blobs: new Map(), ending: new AbortController() };
    // Any number of lookups may wait for the transaction.
    setMaxListeners(0, sweep.ending.signal);
    this.#sweeps.set(name, sweep);
    this.#tellCount();
    void this.#endWhenLost(name, sweep);
  }

  condemn(name: string, blobs: readonly BlobHash[]): void {
    const sweep = this.#sweeps.get(name);
    if (sweep !== undefined) sweep.blobs = new Map(blobs.map((blob) => [hashKey(blob), blob]));
  }

  #tellCount(): void {
    const { count } = this.#options;
    if (count !== undefined) Atomics.store(count, 0, this.#sweeps.size);
  }

  /** Never rejects. */
  async #endWhenLost(name: string, sweep: Sweep): Promise<void> {
    const { clock, onLost } = this.#options;
    const { signal } = sweep.ending;
    for (;;) {
      await sleep(clock, limits.pendingDeleteMilliseconds, signal);
      if (signal.aborted) return;
      const isNoted = await onLost([...sweep.blobs.values()]).then(
        () => true,
        () => false,
      );
      if (isNoted) return this.end(name);
    }
  }

  /** Undefined if the transaction has ended. */
  causeOf(name: string): DeletionCause | undefined {
    return this.#sweeps.get(name)?.cause;
  }

  /** Returns the blobs that are still prepared in the transaction. */
  left(name: string, blobs: readonly BlobHash[]): BlobHash[] {
    const sweep = this.#sweeps.get(name);
    return sweep === undefined ? [] : blobs.filter((blob) => sweep.blobs.has(hashKey(blob)));
  }

  spare(blobs: readonly BlobHash[]): void {
    for (const sweep of this.#sweeps.values()) for (const blob of blobs) sweep.blobs.delete(hashKey(blob));
  }

  end(name: string): void {
    this.#sweeps.get(name)?.ending.abort();
    this.#sweeps.delete(name);
    this.#tellCount();
  }

  /** Waits for the outcome of each transaction that has prepared one of the blobs, up to a timeout. */
  async decided(asked: readonly BlobHash[]): Promise<void> {
    for (const { blobs, ending } of [...this.#sweeps.values()]) {
      if (!asked.some((blob) => blobs.has(hashKey(blob)))) continue;
      await sleep(this.#options.clock, limits.pendingDeleteWaitMilliseconds, ending.signal);
    }
  }
}
