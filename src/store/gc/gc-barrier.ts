// Roots, the rows that need blobs, are stored in turns with deletions: while a root is stored, this server deletes nothing, and whoever
// stores it looks for its blobs again when something was deleted since the first look. Other servers that have the same blobs are not held
// up: when one of them has begun to delete, storing the root begins anew.

import { deferred } from '../../base/async/deferred.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { type DeletionEpoch, EpochOver, type RootWriter } from './deletion-epoch.js';

export class GcBarrier {
  readonly #epoch: DeletionEpoch;
  readonly #onSpared: (parts: readonly BlobHash[]) => void;
  #deletedCount = 0;
  /** Set while blobs are being deleted; resolves when `commitRoot` may go on. */
  #held: Promise<void> | undefined;
  readonly #underWay = new Set<Promise<unknown>>();
  /** How many roots are stored that other servers' deletions have held up. */
  #heldUpCount = 0;
  /** Parts that were not deleted because of that, by `hashKey`. */
  #spared = new Map<string, BlobHash>();

  /** `onSpared` is told of parts that were kept for a root without need. */
  constructor(epoch: DeletionEpoch, onSpared: (parts: readonly BlobHash[]) => void) {
    this.#epoch = epoch;
    this.#onSpared = onSpared;
  }

  /** While it stays the same, no blob has been deleted. */
  get deletedCount(): number {
    // Both only grow, so their sum changes with each of them.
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
        // To look for a large tree's blobs may take longer than the next deletion.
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

  /** Has other servers delete nothing until the returned function is called. */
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

  /** To be asked when another server is going to delete parts. Returns whether all of them have to stay for now. */
  spare(parts: readonly BlobHash[]): boolean {
    if (this.#heldUpCount === 0) return false;
    // Any others are found when all parts are looked at.
    const room = limits.gcCandidatesCountMax - this.#spared.size;
    for (const hash of parts.slice(0, room)) this.#spared.set(hashKey(hash), hash);
    return true;
  }

  /** Deletes blobs while no root is being stored. */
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
