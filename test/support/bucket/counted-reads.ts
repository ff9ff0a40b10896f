// An object store in memory that counts the reads of log objects.

import type { ByteRange } from '../../../src/base/range.js';
import type { GetOptions } from '../../../src/lib/object-store/object-store.js';
import { MemoryObjectStore } from './memory-object-store.js';

export class CountedReads extends MemoryObjectStore {
  #counts = { requests: 0, bytes: 0 };

  override async get(name: string, range?: ByteRange, options?: GetOptions): Promise<Uint8Array | undefined> {
    const found = await super.get(name, range, options);
    if (name.startsWith('log/')) {
      this.#counts.requests++;
      this.#counts.bytes += found?.length ?? 0;
    }
    return found;
  }

  /** The counts since the last call. */
  take(): { requests: number; bytes: number } {
    const counts = this.#counts;
    this.#counts = { requests: 0, bytes: 0 };
    return counts;
  }
}
