// Parallel read-ahead for one sequential reader. It cuts the reader's range into spans, and prefetches those within a
// sliding window. The window doubles when the reader had to wait for a span, and halves when a span waited too long for
// the reader. Prefetching is only an optimization: a read fetches whatever it does not find in the cache.

import type { Clock } from '../../../base/clock.js';
import { errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import type { Prefetch } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import type { Extent, Pin, ReadCache } from './read-cache.js';

const { blockBytes } = storeLimits;
/** How far a sequential read is prefetched. */
export const prefetchWindowBytes = { first: 4 * mib, most: 64 * mib } as const;
/** The window is fetched in this many spans, within these sizes. A request costs about as much CPU time as a MiB. */
export const prefetchSpansCount = 4;
export const prefetchSpanBytes = { least: mib, most: 8 * mib } as const;
/** Prefetched pages wait this long in memory for their reader. Afterwards only the cache file has them. */
export const prefetchPinnedMilliseconds = 5000;

/** Calls `fetch` for the extents that store a range. Successive calls have ascending ranges, and may overlap in time. */
export type Locate = (range: ByteRange, fetch: (extent: Extent) => void, isReleased: () => boolean) => Promise<void>;

export interface PrefetchWindowDeps {
  readonly cache: Pick<ReadCache, 'prefetch' | 'prefetchFreeBytes'>;
  readonly clock: Clock;
}

interface Span extends ByteRange {
  readonly pins: Pin[];
  /** A flag, since an `AbortController` would be most of the cost of a cached span. */
  isReleased: boolean;
  /** Undefined once the requests for all its extents have been issued. */
  locating?: Promise<void> | undefined;
  hasArrived?: true;
  wasAwaited?: true;
  cancelExpiry?: () => void;
}

export class PrefetchWindow implements Prefetch {
  readonly #spans: Span[] = [];
  #windowBytes: number = prefetchWindowBytes.first;
  /** The start of the next span. */
  #next: number;

  constructor(
    private readonly deps: PrefetchWindowDeps,
    private readonly range: ByteRange,
    private readonly locate: Locate,
  ) {
    this.#next = range.start;
  }

  async advance({ start, end }: ByteRange): Promise<void> {
    while (this.#spans.length > 0 && this.#spans[0]!.end <= start) {
      const span = this.#spans.shift()!;
      if (span.wasAwaited && span.pins.length > 0) this.#resize(2);
      release(span);
    }
    this.#fill(start);
    for (const span of this.#spans.filter((span) => span.start < end)) {
      if (!span.hasArrived) span.wasAwaited = true;
      await span.locating?.catch((error: unknown) => {
        // The read reports any other failure itself, but should not wait for a second timeout.
        if (errorCode(error) === 'unavailable') throw error;
      });
    }
  }

  close(): void {
    this.#next = this.range.end;
    for (const span of this.#spans.splice(0)) release(span);
  }

  #fill(position: number): void {
    this.#next = Math.max(this.#next, position);
    // No reader is further ahead than the free memory, so concurrent readers converge on equal shares.
    const aheadBytesMax = Math.min(this.#windowBytes, this.deps.cache.prefetchFreeBytes);
    const { least, most } = prefetchSpanBytes;
    const spanBytes = Math.max(least, Math.min(most, aheadBytesMax / prefetchSpansCount));
    while (this.#next < this.range.end && this.#next - position < aheadBytesMax) {
      const start = this.#next;
      this.#next = Math.min(this.range.end, Math.ceil((start + spanBytes) / blockBytes) * blockBytes);
      const span: Span = { start, end: this.#next, pins: [], isReleased: false };
      this.#spans.push(span);
      void this.#load(span);
    }
  }

  /** Never rejects. */
  async #load(span: Span): Promise<void> {
    const { cache, clock } = this.deps;
    const fetch = (extent: Extent) => {
      if (!span.isReleased) span.pins.push(...cache.prefetch(extent));
    };
    span.locating = this.locate(span, fetch, () => span.isReleased);
    await span.locating.catch(() => {});
    span.locating = undefined;
    if (span.pins.length > 0) await Promise.all(span.pins.map(({ settled }) => settled));
    span.hasArrived = true;
    if (span.pins.length === 0) return;
    span.cancelExpiry = clock.after(prefetchPinnedMilliseconds, () => {
      this.#resize(1 / 2);
      release(span);
    });
  }

  #resize(factor: number): void {
    const { first, most } = prefetchWindowBytes;
    this.#windowBytes = Math.max(first, Math.min(most, factor * this.#windowBytes));
  }
}

/** Idempotent. */
function release(span: Span): void {
  span.isReleased = true;
  span.cancelExpiry?.();
  for (const pin of span.pins.splice(0)) pin.release();
}
