// A bounded table whose entries expire. When it is full, the oldest entry goes.

import type { Clock } from '../base/clock.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { tierLimits } from '../base/limits/tier.js';
import { boundedMap } from '../base/memory/bounded-map.js';

export class Recent<Value> {
  readonly #entries = boundedMap<string, { readonly value: Value; readonly until: number }>(
    tierLimits.upstreamResponsesCountMax,
  );

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly milliseconds: number,
  ) {}

  get(hash: BlobHash): Value | undefined {
    const entry = this.#entries.peek(hashKey(hash));
    return entry !== undefined && entry.until > this.clock.monotonic() ? entry.value : undefined;
  }

  /** Also returns an entry that has expired. */
  last(hash: BlobHash): Value | undefined {
    return this.#entries.peek(hashKey(hash))?.value;
  }

  set(hash: BlobHash, value: Value): void {
    this.#entries.set(hashKey(hash), { value, until: this.clock.monotonic() + this.milliseconds });
  }

  delete(hash: BlobHash): void {
    this.#entries.delete(hashKey(hash));
  }
}
