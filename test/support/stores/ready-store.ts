// A store that serves one small blob synchronously through `readNow`, while `isReady` is set.

import { type BlobHash, hashesEqual } from '../../../src/base/digest.js';
import { MemoryStore } from './memory-store.js';

export class ReadyStore extends MemoryStore {
  isReady = true;
  readsNow = 0;
  readonly #blob: Uint8Array;
  readonly #hash: BlobHash;

  private constructor(blob: Uint8Array, hash: BlobHash) {
    super();
    this.#blob = blob;
    this.#hash = hash;
  }

  static async of(blob: Uint8Array): Promise<ReadyStore> {
    const { digest } = await new MemoryStore().write(blob);
    const store = new ReadyStore(blob, digest.hash);
    await store.write(blob);
    return store;
  }

  readNow(wanted: BlobHash, target: Uint8Array): number | undefined {
    if (!this.isReady || !hashesEqual(wanted, this.#hash)) return undefined;
    this.readsNow++;
    target.set(this.#blob);
    return this.#blob.length;
  }
}
