// The collectable blobs of a write in progress, which no root references yet. They are held until the write ends.

import { type BlobHash, type Digest, formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobSource, BlobStore, WriteOptions } from '../../base/store/blob-store.js';
import type { Retention } from './retaining-store.js';

export interface NewBlobsDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
}

export class NewBlobs {
  readonly #stored: BlobHash[] = [];
  readonly #deletedCount: number;
  /** Call this once a root references the blobs, or the write is abandoned. */
  readonly release: () => void;

  constructor(private readonly deps: NewBlobsDeps) {
    this.#deletedCount = deps.retention.deletedCount;
    this.release = deps.retention.hold({
      mark: async (marks) => {
        for (const hash of this.#stored) marks.add(hash);
        return true;
      },
    });
  }

  async write(source: BlobSource, options: Pick<WriteOptions, 'expect' | 'signal'>): Promise<Digest> {
    // Hold the blob before it is written, so that it is never unreferenced.
    if (options.expect !== undefined) this.#stored.push(options.expect.hash);
    const { digest } = await this.deps.store.write(source, { ...options, collectable: true });
    if (options.expect === undefined) this.#stored.push(digest.hash);
    return digest;
  }

  /** Fails with `conflict` if one of the blobs has been deleted since it was written. */
  async refuseDeleted(): Promise<void> {
    const { store, retention } = this.deps;
    if (retention.deletedCount === this.#deletedCount) return;
    const missing = (await store.stat(this.#stored, { intent: 'hold' })).indexOf(undefined);
    if (missing < 0) return;
    throw new CairnError(
      'conflict',
      `${formatHash(this.#stored[missing]!)} was deleted during the write: write it again`,
    );
  }
}
