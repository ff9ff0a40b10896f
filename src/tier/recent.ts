// A bounded table whose entries expire. When it is full, the oldest entry goes.

import type { Clock } from '../base/clock.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { limits } from '../base/limits.js';

export class Recent<Value> {
  /** Oldest first. */
  readonly #entries = new Map<string, { readonly value: Value; readonly until: number }>();

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly milliseconds: number,
  ) {}

  get(hash: BlobHash): Value | undefined {
    const entry = this.#entries.get(hashKey(hash));
    return entry !== undefined && entry.until > this.clock.monotonic() ? entry.value : undefined;
  }

  set(hash: BlobHash, value: Value): void {
    this.delete(hash);
    this.#entries.set(hashKey(hash), { value, until: this.clock.monotonic() + this.milliseconds });
    if (this.#entries.size <= limits.upstreamResponsesCountMax) return;
    // Dropping many entries in one pass is cheaper than finding the oldest one each time.
    for (const key of this.#entries.keys()) {
      if (this.#entries.size <= 0.75 * limits.upstreamResponsesCountMax) break;
      this.#entries.delete(key);
    }
  }

  delete(hash: BlobHash): void {
    this.#entries.delete(hashKey(hash));
  }
}
