// The participant's state in two-phase deletes: the prepared blobs of each transaction. A prepared blob is hidden from
// callers that would rely on it; a lookup waits for the outcome, and a write aborts the blob's delete. A transaction
// whose initiator falls silent is aborted after `pendingDeleteMilliseconds`.

import { type Clock, sleep } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { DeletionCause } from '../../../base/store/deletion-cause.js';

/** Two-phase deletes that a node may have prepared concurrently. */
const pendingDeletesCountMax = 64;
/** A request that relies on a blob of a prepared delete waits this long, then treats it as missing. */
export const pendingDeleteWaitMilliseconds = 2000;

interface DeleteTransaction {
  readonly cause: DeletionCause;
  /** By `hashKey`. */
  blobs: Map<string, BlobHash>;
  readonly ending: AbortController;
}

export interface PendingDeletesOptions {
  readonly clock: Pick<Clock, 'after'>;
  /** Called before a timed-out transaction aborts, since other replicas may have committed it. Retried on failure. */
  readonly onLost: (blobs: readonly BlobHash[]) => Promise<void>;
  /** The number of open transactions, in shared memory. While it is 0, workers' lookups bypass this thread. */
  readonly count?: Int32Array | undefined;
}

export class PendingDeletes {
  readonly #transactions = new Map<string, DeleteTransaction>();

  constructor(private readonly options: PendingDeletesOptions) {}

  get isFull(): boolean {
    return this.#transactions.size >= pendingDeletesCountMax;
  }

  has(blob: BlobHash): boolean {
    if (this.#transactions.size === 0) return false;
    const key = hashKey(blob);
    return [...this.#transactions.values()].some(({ blobs }) => blobs.has(key));
  }

  /** Call this before choosing the blobs to prepare, so that workers consult this thread from then on. */
  begin(name: string, cause: DeletionCause): void {
    const transaction: DeleteTransaction = { cause, blobs: new Map(), ending: new AbortController() };
    this.#transactions.set(name, transaction);
    this.#publishCount();
    void this.#abortOnTimeout(name, transaction);
  }

  prepare(name: string, blobs: readonly BlobHash[]): void {
    const transaction = this.#transactions.get(name);
    if (transaction !== undefined) transaction.blobs = new Map(blobs.map((blob) => [hashKey(blob), blob]));
  }

  #publishCount(): void {
    const { count } = this.options;
    if (count !== undefined) Atomics.store(count, 0, this.#transactions.size);
  }

  /** Never rejects. */
  async #abortOnTimeout(name: string, transaction: DeleteTransaction): Promise<void> {
    const { clock, onLost } = this.options;
    const { signal } = transaction.ending;
    for (;;) {
      await sleep(clock, clusterLimits.pendingDeleteMilliseconds, signal);
      if (signal.aborted) return;
      const isMarked = await onLost([...transaction.blobs.values()]).then(
        () => true,
        () => false,
      );
      if (isMarked) return this.end(name);
    }
  }

  /** Undefined if the transaction has ended. */
  causeOf(name: string): DeletionCause | undefined {
    return this.#transactions.get(name)?.cause;
  }

  left(name: string, blobs: readonly BlobHash[]): BlobHash[] {
    const transaction = this.#transactions.get(name);
    return transaction === undefined ? [] : blobs.filter((blob) => transaction.blobs.has(hashKey(blob)));
  }

  abortFor(blobs: readonly BlobHash[]): void {
    for (const transaction of this.#transactions.values())
      for (const blob of blobs) transaction.blobs.delete(hashKey(blob));
  }

  end(name: string): void {
    this.#transactions.get(name)?.ending.abort();
    this.#transactions.delete(name);
    this.#publishCount();
  }

  /** Waits for the outcome of each transaction that has prepared one of the blobs, up to a timeout. */
  async decided(asked: readonly BlobHash[]): Promise<void> {
    for (const { blobs, ending } of [...this.#transactions.values()]) {
      if (!asked.some((blob) => blobs.has(hashKey(blob)))) continue;
      await sleep(this.options.clock, pendingDeleteWaitMilliseconds, ending.signal);
    }
  }
}
