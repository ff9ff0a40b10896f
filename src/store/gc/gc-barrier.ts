// The GC barrier: mutual exclusion between committing GC roots and deleting blobs. This server deletes nothing while a
// root is being committed, and the writer checks its blobs again if anything was deleted since its first check. The
// barrier does not block other servers that share the blobs. Their deletes advance the epoch, which makes the commit
// retry.

import { type BlobHash, hashKey } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import { type DeletionEpoch, EpochChanged, type RootWriter } from './deletion-epoch.js';

export class GcBarrier {
  #deletedCount = 0;
  /** Set while blobs are being deleted. `commitRoot` waits for it. */
  #blocked: Promise<void> | undefined;
  readonly #inFlight = new Set<Promise<unknown>>();
  /** The number of commits that veto other servers' deletes, after losing to them twice. */
  #vetoesCount = 0;
  /** The blobs whose deletion was vetoed, by `hashKey`. */
  #vetoed = new Map<string, BlobHash>();

  /** `onVetoEnded` receives the vetoed blobs, so that the collector can check them again. */
  constructor(
    private readonly epoch: DeletionEpoch,
    private readonly onVetoEnded: (blobs: readonly BlobHash[]) => void,
  ) {}

  get deletedCount(): number {
    // Both counters only grow, so their sum changes whenever either does.
    return this.#deletedCount + this.epoch.changesCount;
  }

  async commitRoot<T>(check: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T> {
    let checkedAt = this.deletedCount;
    await check();
    while (this.#blocked !== undefined) await this.#blocked;
    let endVeto = () => {};
    const work = async (): Promise<T> => {
      for (let tries = 1; ; tries++) {
        // Avoids starvation: checking a large tree may take longer than the interval between deletes.
        if (tries === 3) endVeto = this.#beginVeto();
        const { revision } = this.epoch;
        if (this.deletedCount !== checkedAt) {
          checkedAt = this.deletedCount;
          await check();
        }
        try {
          return await store(this.epoch.writerIn(revision));
        } catch (error) {
          if (!(error instanceof EpochChanged)) throw error;
        }
      }
    };
    const working = work();
    this.#inFlight.add(working);
    try {
      return await working;
    } finally {
      this.#inFlight.delete(working);
      endVeto();
    }
  }

  /** Vetoes other servers' GC until the returned function is called. */
  #beginVeto(): () => void {
    this.#vetoesCount += 1;
    return () => {
      this.#vetoesCount -= 1;
      if (this.#vetoesCount > 0 || this.#vetoed.size === 0) return;
      const vetoed = [...this.#vetoed.values()];
      this.#vetoed = new Map();
      this.onVetoEnded(vetoed);
    };
  }

  /** Called when another server is about to collect these blobs. Returns true if all of them must stay for now. */
  veto(blobs: readonly BlobHash[]): boolean {
    if (this.#vetoesCount === 0) return false;
    // The next full scan finds the blobs beyond the limit.
    const capacity = gcLimits.gcCandidatesCountMax - this.#vetoed.size;
    for (const hash of blobs.slice(0, capacity)) this.#vetoed.set(hashKey(hash), hash);
    return true;
  }

  /** Whether no root is being committed, and none can begin. */
  get excludesCommits(): boolean {
    return this.#blocked !== undefined && this.#inFlight.size === 0;
  }

  /** Waits for the commits in flight, and blocks new ones while `work` deletes blobs. Calls must not overlap. */
  async whileDeleting(work: () => Promise<void>): Promise<void> {
    assert(this.#blocked === undefined, 'one delete at a time is behind the barrier');
    const { promise, resolve: release } = Promise.withResolvers<void>();
    this.#blocked = promise;
    await Promise.allSettled([...this.#inFlight]);
    try {
      await work();
    } finally {
      this.#deletedCount += 1;
      this.#blocked = undefined;
      release();
    }
  }
}
