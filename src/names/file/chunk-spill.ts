// The destination of a chunk that does not fit in memory.

import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { PieceChannel } from './piece-channel.js';

export interface ChunkSpill {
  /** The caller may reuse `bytes` once this resolves. Calls must not overlap. */
  append(bytes: Uint8Array): Promise<void>;
  /** Stores the chunk. Resolves when it is durable. */
  finish(): Promise<Digest>;
  discard(): Promise<void>;
}

/** Streams the chunk directly into the store. */
export class StoreSpill implements ChunkSpill {
  readonly #pieces = new PieceChannel();
  readonly #stop = new AbortController();
  readonly #writing: Promise<Digest>;

  constructor(store: Pick<BlobStore, 'write'>) {
    this.#writing = store
      .write(this.#pieces, { collectable: true, signal: this.#stop.signal })
      .then(({ digest }) => digest);
    // `finish` reports a failed write. Until then, avoid an unhandled rejection and unblock `append`.
    this.#writing.catch(() => this.#pieces.return());
  }

  append(bytes: Uint8Array): Promise<void> {
    return this.#pieces.push(bytes);
  }

  finish(): Promise<Digest> {
    this.#pieces.end();
    return this.#writing;
  }

  async discard(): Promise<void> {
    this.#stop.abort(new CairnError('canceled', 'the upload was interrupted'));
    await this.#writing.catch(() => {});
  }
}
