// A `BlobStore` that has the small parts of all uploads of one turn of the event loop written together. It is for a store that answers
// them together, too: where one blob may have to wait for a server, the others would wait with it.

import { BatchedWrites } from './batched-writes.js';
import type { BlobSource, BlobStore, WriteOptions, WriteResult } from './blob-store.js';
import { toDigest } from './digest.js';
import { ForwardingStore } from './forwarding-store.js';
import { limits } from './limits.js';

export class BatchingStore extends ForwardingStore {
  readonly #smallParts: BatchedWrites;

  constructor(store: BlobStore) {
    super(store);
    this.#smallParts = new BatchedWrites((blobs) => store.writeMany(blobs, { collectable: true }));
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { collectable, expect, copiesMin, signal } = options;
    const isSmall = source instanceof Uint8Array && source.length <= limits.packedBlobBytesMax;
    const isKnown = isSmall && expect !== undefined && (expect.size ?? source.length) === source.length;
    if (!isKnown || !collectable || copiesMin !== undefined || signal !== undefined)
      return super.write(source, options);
    return this.#smallParts.write({ digest: toDigest(expect.hash, source.length), bytes: source });
  }
}
