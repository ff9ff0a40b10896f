// Lets items that take time to make share a commit. Without it, each would get its own PUT as soon as it is compressed.

import { bucketLimits } from '../../../base/limits/bucket.js';
import { itemBytes, type LogItem } from '../format/log-object.js';

export class CommitGroup {
  #makingCount = 0;
  #waitingBytes = 0;
  #released = Promise.withResolvers<void>();

  /** Returns the item once no other is being made, or the waiting ones fill a commit. The caller then appends it. */
  async join<Item extends LogItem | undefined>(make: () => Promise<Item>): Promise<Item> {
    this.#makingCount++;
    const [made] = await Promise.allSettled([make()]);
    const item = made.status === 'fulfilled' ? made.value : undefined;
    const released = this.#released;
    this.#makingCount--;
    this.#waitingBytes += item === undefined ? 0 : itemBytes(item);
    if (this.#makingCount === 0 || this.#waitingBytes >= bucketLimits.bucketCommitBytesMax) {
      this.#waitingBytes = 0;
      this.#released = Promise.withResolvers<void>();
      released.resolve();
    }
    if (made.status === 'rejected') throw made.reason;
    if (item !== undefined) await released.promise;
    return made.value;
  }
}
