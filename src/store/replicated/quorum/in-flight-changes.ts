// Tracks writes and deletes in flight by blob, so that other work can wait for the changes that affect it.

import type { BlobHash } from '../../../base/digest.js';

export class InFlightChanges {
  readonly #changes = new Set<{ readonly blobs: readonly BlobHash[]; readonly ended: Promise<unknown> }>();

  /** Settles with the outcome of `work`. */
  async add<T>(blobs: readonly BlobHash[], work: Promise<T>): Promise<T> {
    const change = { blobs, ended: work };
    this.#changes.add(change);
    try {
      return await work;
    } finally {
      this.#changes.delete(change);
    }
  }

  get blobs(): BlobHash[] {
    return [...this.#changes].flatMap(({ blobs }) => blobs);
  }

  /** Waits for the changes now in flight that affect a matching blob. */
  async settled(matches: (blob: BlobHash) => boolean): Promise<void> {
    const matching = [...this.#changes].filter(({ blobs }) => blobs.some(matches));
    await Promise.allSettled(matching.map(({ ended }) => ended));
  }
}
