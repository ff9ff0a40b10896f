// A tier's local copies of key records. The upstream reports when it last removed cache keys, but not which. So the copy of a cache
// key records the removal time under which the upstream confirmed it, and counts only while that time is current. An unconfirmed
// copy still names its blob, so that the confirmation transfers no content.

import { resultWithin } from '../base/async/result-within.js';
import { SingleFlight } from '../base/async/single-flight.js';
import type { Clock } from '../base/clock.js';
import type { BlobHash } from '../base/digest.js';
import { storeLimits } from '../base/limits/store.js';
import type { LocalKeyRecordStore } from '../base/store/key-record-store.js';
import { decodeCacheKey, encodeCacheKey } from '../names/cache-key/cache-key.js';

/** A count is reused for this multiple of the time that its scan took, which bounds the load from scrapes of the metrics. */
const countReuseFactor = 50;
/** How long a caller waits for a scan. */
const countMillisecondsMax = 2000;

/** Returns the bytes to store for a record that the upstream has reported. */
export function stampCopy(record: Uint8Array, removedAt: number): Uint8Array {
  const cacheKey = removedAt === 0 ? undefined : decodeCacheKey(record);
  if (cacheKey === undefined) return record;
  try {
    return encodeCacheKey({ ...cacheKey, details: { ...cacheKey.details, confirmedAfter: String(removedAt) } });
  } catch {
    // The key leaves too little space, so its copy stays unconfirmed.
    return record;
  }
}

/** Returns the upstream's record, or undefined if the copy awaits confirmation. Aliases are never removed, and need none. */
export function confirmedRecord(copy: Uint8Array, removedAt: number): Uint8Array | undefined {
  const cacheKey = decodeCacheKey(copy);
  if (cacheKey === undefined) return copy;
  const { confirmedAfter = '0', ...details } = cacheKey.details;
  return Number(confirmedAfter) === removedAt ? encodeCacheKey({ ...cacheKey, details }) : undefined;
}

/** Counts the copies that await confirmation, by a scan of all copies. */
export class UnconfirmedCounter {
  readonly #scans = new SingleFlight<number>();
  #last = { removedAt: 0, count: 0, until: Number.POSITIVE_INFINITY };

  constructor(
    private readonly local: Pick<LocalKeyRecordStore, 'list'>,
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
  ) {}

  /** Returns the previous count if the scan is slow or fails. */
  async count(removedAt: number): Promise<number> {
    const last = this.#last;
    if (last.removedAt === removedAt && this.clock.monotonic() < last.until) return last.count;
    const scan = this.#scans.run('', () => this.#scan(removedAt));
    return (await resultWithin(this.clock, countMillisecondsMax, scan).catch(() => undefined)) ?? last.count;
  }

  async #scan(removedAt: number): Promise<number> {
    const startedAt = this.clock.monotonic();
    let count = 0;
    for (let after: BlobHash | undefined; ;) {
      const page = await this.local.list(after, storeLimits.keyRecordsListedCountMax);
      if (page.length === 0) break;
      count += page.filter(({ bytes }) => bytes && !confirmedRecord(bytes, removedAt)).length;
      after = page.at(-1)!.key;
    }
    const now = this.clock.monotonic();
    this.#last = { removedAt, count, until: now + countReuseFactor * (now - startedAt) };
    return count;
  }
}
