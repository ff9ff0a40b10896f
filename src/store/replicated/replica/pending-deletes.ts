// Blobs that a sweep has had this node hide from all who would rely on them, until it is decided whether they are deleted. Who asks
// waits for that, and who stores one of them spares it. A sweep that is not heard of again ends by itself, and spares its blobs.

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
  /** Called before blobs are spared of which other nodes may have deleted their copies. Tried again when it fails. */
  readonly onLost: (blobs: readonly BlobHash[]) => Promise<void>;
  /** Shared with other threads: how many sweeps are under way. Without any, who relies on a blob need not ask this thread. */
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

  /** To be called before it is looked up which blobs may go, so that other threads ask from then on. */
  begin(name: string, cause: DeletionCause): void {
    const sweep: Sweep = { cause, blobs: new Map(), ending: new AbortController() };
    // Any number of calls may wait for its end.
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

  /** Undefined for a sweep that has ended. */
  causeOf(name: string): DeletionCause | undefined {
    return this.#sweeps.get(name)?.cause;
  }

  /** Those of the blobs that the sweep has condemned, and nobody has spared. */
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

  /** Resolves when it is decided which of the blobs stay, or when that takes too long. */
  async decided(asked: readonly BlobHash[]): Promise<void> {
    for (const { blobs, ending } of [...this.#sweeps.values()]) {
      if (!asked.some((blob) => blobs.has(hashKey(blob)))) continue;
      await sleep(this.#options.clock, limits.pendingDeleteWaitMilliseconds, ending.signal);
    }
  }
}
