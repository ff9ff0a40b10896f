// A `BlobStore` decorator that batches the small collectable blobs written in one event loop turn. Use it only over a
// store that commits them together anyway: otherwise one blob that waits for a slow server would delay the rest.

import { toDigest } from '../digest.js';
import { storeLimits } from '../limits/store.js';
import { BatchedWrites } from './batched-writes.js';
import type { BlobSource, BlobStore, WriteOptions, WriteResult } from './blob-store.js';
import { ForwardingStore } from './forwarding-store.js';

export class BatchingStore extends ForwardingStore {
  readonly #smallWrites: BatchedWrites;
  readonly #verifiedWrites: BatchedWrites;
  readonly #verifiedBytesMax: number;

  /** With `packs`, the batches also take the chunks of files, whose writers have verified them. */
  constructor(store: BlobStore, packs?: 'chunks') {
    super(store);
    this.#verifiedBytesMax = packs ? storeLimits.packedChunkBytesMax : storeLimits.packedBlobBytesMax;
    this.#smallWrites = new BatchedWrites((blobs) => store.writeMany(blobs, { collectable: true }));
    this.#verifiedWrites = new BatchedWrites((blobs) =>
      store.writeMany(blobs, { collectable: true, areVerified: true, packs }),
    );
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { collectable, expect, copiesMin = 1, signal } = options;
    const bytesMax = options.isVerified ? this.#verifiedBytesMax : storeLimits.packedBlobBytesMax;
    const isSmall = source instanceof Uint8Array && source.length <= bytesMax;
    const isKnown = isSmall && expect !== undefined && (expect.size ?? source.length) === source.length;
    if (!isKnown || collectable !== true || copiesMin > 1 || signal !== undefined) return super.write(source, options);
    const writes = options.isVerified ? this.#verifiedWrites : this.#smallWrites;
    return writes.write({ digest: toDigest(expect.hash, source.length), bytes: source });
  }
}
