// Serializes the commits of each blob. A writer that has all the bytes waits for the commit in flight and shares its
// success. A writer that is still receiving bytes is called back as soon as the blob is stored.

import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';

/** The end of a commit. Allocates its promise only if a caller waits for it. */
class CommitEnd {
  #ended: PromiseWithResolvers<void> | undefined;

  get promise(): Promise<void> {
    this.#ended ??= Promise.withResolvers<void>();
    return this.#ended.promise;
  }

  reach(): void {
    this.#ended?.resolve();
  }
}

export class CommitQueue {
  readonly #committing = new Map<string, CommitEnd>();
  /** For each hash, the callbacks of writers that are still receiving that blob's bytes. */
  readonly #waiting = new Map<string, Set<(stored: Digest) => void>>();

  /** Calls back whenever the blob is announced, until the returned function is called. */
  whenStored(hash: BlobHash, callback: (stored: Digest) => void): () => void {
    const key = hashKey(hash);
    const callbacks = this.#waiting.get(key) ?? new Set();
    this.#waiting.set(key, callbacks.add(callback));
    return () => {
      callbacks.delete(callback);
      if (callbacks.size === 0) this.#waiting.delete(key);
    };
  }

  /** Notifies the waiters that the blob is stored. */
  announce(stored: Digest): void {
    if (this.#waiting.size === 0) return;
    const callbacks = this.#waiting.get(hashKey(stored.hash));
    if (callbacks === undefined) return;
    for (const callback of [...callbacks]) callback(stored);
  }

  /** Resolves when the blob is next announced, or the signal aborts. */
  async announced(hash: BlobHash, signal: AbortSignal): Promise<void> {
    let stopWaiting = () => {};
    await new Promise<void>((resolve) => {
      stopWaiting = this.whenStored(hash, () => resolve());
      signal.addEventListener('abort', () => resolve(), { once: true });
      if (signal.aborted) resolve();
    });
    stopWaiting();
  }

  /** Resolves when the current commit of this blob has ended, even if it failed. Undefined if there is none. */
  settled(hash: BlobHash): Promise<void> | undefined {
    return this.#committing.get(hashKey(hash))?.promise;
  }

  /**
   * Waits until no other commit of the blob is in flight, then runs `commit` unless `isStored` returns true. Returns
   * that result. Does not yield between `isStored` and the start of `commit`.
   */
  async run(hash: BlobHash, isStored: () => boolean, commit: () => Promise<void>): Promise<boolean> {
    for (let other = this.settled(hash); other !== undefined; other = this.settled(hash)) await other;
    if (isStored()) return true;
    const committed = commit();
    const began = this.tryBegin(hash);
    assert(began, 'one commit of a blob at a time');
    try {
      await committed;
    } finally {
      this.end(hash);
    }
    return false;
  }

  /** Begins a commit, which the caller must finish with `end`. False if another commit of the blob is in flight. */
  tryBegin(hash: BlobHash): boolean {
    const key = hashKey(hash);
    if (this.#committing.has(key)) return false;
    this.#committing.set(key, new CommitEnd());
    return true;
  }

  /** Ends a commit that has succeeded or failed. Whatever it changed must be visible already. */
  end(hash: BlobHash): void {
    const key = hashKey(hash);
    const end = this.#committing.get(key);
    this.#committing.delete(key);
    end?.reach();
  }
}
