// Batches writes of small, newly created blobs.

import type { Digest } from '../base/digest.js';
import { clientLimits } from '../base/limits/client.js';
import { taskLimits } from '../base/limits/task.js';
import type { BlobStore, NamedBlob } from '../base/store/blob-store.js';
import { digestBlob } from '../lib/blake3/hasher.js';
import { storeAll } from '../store/copy/copy-target.js';

export class BlobBatcher {
  #blobs: NamedBlob[] = [];
  #bytes = 0;

  constructor(private readonly store: Pick<BlobStore, 'writeMany'>) {}

  /** The caller must not modify `bytes` afterwards. The blob is stored once `finish` resolves. */
  async add(bytes: Uint8Array, digest: Digest = digestBlob(bytes)): Promise<Digest> {
    this.#blobs.push({ digest, bytes });
    this.#bytes += bytes.length;
    if (this.#blobs.length === taskLimits.backupBatchCountMax || this.#bytes > clientLimits.batchReadBytesMax)
      await this.finish();
    return digest;
  }

  async finish(): Promise<void> {
    const blobs = this.#blobs;
    this.#blobs = [];
    this.#bytes = 0;
    if (blobs.length > 0) await storeAll(this.store, blobs, true);
  }
}
