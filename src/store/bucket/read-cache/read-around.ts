// Decides how much of a shared object a cache miss fetches. An isolated miss fetches only its sectors. Blobs that were
// written together are often read together, so the window grows with the bytes that recent misses have fetched nearby.
// A token bucket, which reads fill, pays for the extra bytes. It bounds the waste under any access pattern.

import { bucketLimits } from '../../../base/limits/bucket.js';
import { mib } from '../../../base/units.js';
import { alignExtent, type Extent } from './read-cache.js';

const { cachePageBytes, cacheSectorBytes } = bucketLimits;
const cacheReadAround = {
  /** A miss fetches up to `growth` times what the last misses have fetched within this distance, and at most this. */
  windowBytesMax: mib,
  growth: 4,
  missesCountMax: 128,
  /** The extra bytes that each byte read pays for, and how many can be saved up. */
  creditPerByte: 2,
  creditBytesMax: 32 * mib,
} as const;

export class ReadAround {
  /** What the last misses have fetched. */
  readonly #recent: Extent[] = [];
  #creditBytes = 0;
  /** The last objects that were shorter than recorded. */
  readonly #truncated: string[] = [];

  /** A window that reaches beyond the object's real end would fail the reads of its intact blobs. */
  onTruncated(name: string): void {
    if (this.#truncated.includes(name)) return;
    if (this.#truncated.push(name) > cacheReadAround.missesCountMax) this.#truncated.shift();
  }

  /** Call for every read, also for a hit. */
  onRead({ start, end }: Extent): void {
    const earned = cacheReadAround.creditPerByte * Math.max(cacheSectorBytes, end - start);
    this.#creditBytes = Math.min(cacheReadAround.creditBytesMax, this.#creditBytes + earned);
  }

  /** The most that a miss may fetch. It contains `needed`. */
  windowOf(needed: Extent): Extent {
    if (this.#truncated.includes(needed.name)) return needed;
    const { windowBytesMax, growth } = cacheReadAround;
    let nearbyBytes = 0;
    for (const { name, start, end } of this.#recent) {
      const isNear = start < needed.end + windowBytesMax && end > needed.start - windowBytesMax;
      if (isNear && name === needed.name) nearbyBytes += end - start;
    }
    for (let unit: number = windowBytesMax; unit >= cachePageBytes; unit /= 2) {
      const window = alignExtent(needed, unit);
      if (unit <= growth * nearbyBytes && bytesOutside(window, needed) <= this.#creditBytes) return window;
    }
    return needed;
  }

  onFetch(fetched: Extent, needed: Extent): void {
    this.#creditBytes -= bytesOutside(fetched, needed);
    if (this.#recent.push(fetched) > cacheReadAround.missesCountMax) this.#recent.shift();
  }
}

/** The extents must overlap. */
function bytesOutside({ start, end }: Extent, needed: Extent): number {
  return Math.max(0, needed.start - start) + Math.max(0, end - needed.end);
}
