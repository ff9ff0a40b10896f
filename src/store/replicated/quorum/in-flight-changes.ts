// Writes and deletions that are under way, each with the blobs that it changes, so that others can wait for those that concern them.

import type { BlobHash } from '../../../base/digest.js';

export class ChangesUnderWay {
  readonly #changes = new Set<{ readonly blobs: readonly BlobHash[]; readonly ended: Promise<unknown> }>();

  /** Settles as the work does. */
  async add<T>(blobs: readonly BlobHash[], work: Promise<T>): Promise<T> {
    const change = { blobs, ended: work };
    this.#changes.add(change);
    try {
      return await work;
    } finally {
      this.#changes.delete(change);
    }
  }

  /** What is being changed at this moment. */
  get blobs(): BlobHash[] {
    return [...this.#changes].flatMap(({ blobs }) => blobs);
  }

  /** Resolves when the changes of such blobs have ended that are under way now. */
  async settled(isMeant: (blob: BlobHash) => boolean): Promise<void> {
    const meant = [...this.#changes].filter(({ blobs }) => blobs.some(isMeant));
    await Promise.allSettled(meant.map(({ ended }) => ended));
  }
}
