// The GC barrier: mutual exclusion between committing GC roots and deleting blobs. This server deletes nothing while a
// root is being committed, and the writer checks its blobs again if anything was deleted since its first check. The
// barrier does not block other servers that share the blobs. Their deletes advance the epoch, which makes the commit
// retry.

import { deferred } from '../../base/async/deferred.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { type DeletionEpoch, EpochOver, type RootWriter } from './deletion-epoch.js';

export class GcBarrier {
  readonly #epoch: DeletionEpoch;
  readonly #onSpared: (parts: readonly BlobHash[]) => void;
  #deletedCount = 0;
  /** Set while blobs are being deleted. `commitRoot` waits for it. */
  #held: Promise<void> | undefined;
  readonly #underWay = new Set<Promise<unknown>>();
  /** The number of commits that veto other servers' deletes, after losing to them twice. */
  #heldUpCount = 0;
  /** The blobs whose deletion was vetoed, by `hashKey`. */
  #spared = new Map<string, BlobHash>();

  /** `onVetoEnded` receives the vetoed blobs, so that the collector can check them again. */
  constructor(epoch: DeletionEpoch, onSpared: (parts: readonly BlobHash[]) => void) {
    this.#epoch = epoch;
    this.#onSpared = onSpared;
  }

  /** Changes whenever a blob may have been deleted. */
  get deletedCount(): number {
    // Both counters only grow, so their sum changes whenever either does.
    return this.#deletedCount + this.#epoch.changesCount;
  }

  /** See `Retention`. */
  async commitRoot<T>(look: () => Promise<void>, store: (writer: RootWriter) => Promise<T>): Promise<T> {
    let lookedAt = this.deletedCount;
    await look();
    while (this.#held !== undefined) await this.#held;
    let endHolding = () => {};
    const work = async (): Promise<T> => {
      for (let tries = 1; ; tries++) {
        // Avoids starvation: checking a large tree may take longer than the interval between deletes.
        if (tries === 3) endHolding = this.#holdAll();
        const { revision } = this.#epoch;
        if (this.deletedCount !== lookedAt) {
          lookedAt = this.deletedCount;
          await look();
        }
        try {
          return await store(this.#epoch.writerIn(revision));
        } catch (error) {
          if (!(error instanceof EpochOver)) throw error;
        }
      }
    };
    const working = work();
    this.#underWay.add(working);
    try {
      return await working;
    } finally {
      this.#underWay.delete(working);
      endHolding();
    }
  }

  /** Vetoes other servers' GC until the returned function is called. */
  #holdAll(): () => void {
    this.#heldUpCount += 1;
    return () => {
      this.#heldUpCount -= 1;
      if (this.#heldUpCount > 0 || this.#spared.size === 0) return;
      const spared = [...this.#spared.values()];
      this.#spared = new Map();
      this.#onSpared(spared);
    };
  }

  /** Called when another server is about to collect these blobs. Returns true if all of them must stay for now. */
  spare(parts: readonly BlobHash[]): boolean {
    if (this.#heldUpCount === 0) return false;
    // The next full scan finds the blobs beyond the limit.
    const room = limits.gcCandidatesCountMax - this.#spared.size;
    for (const hash of parts.slice(0, room)) this.#spared.set(hashKey(hash), hash);
    return true;
  }

  /** Waits for the commits in flight, and blocks new ones while `work` deletes blobs. */
  async deleting(work: () => Promise<void>): Promise<void> {
    const { promise, resolve: release } = deferred();
    this.#held = promise;
    await Promise.allSettled([...this.#underWay]);
    try {
      await work();
    } finally {
      this.#deletedCount += 1;
      this.#held = undefined;
      release();
    }
  }
}
