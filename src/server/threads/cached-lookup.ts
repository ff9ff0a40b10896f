// A thread's cache of lookups, such as the version that a name stands for. The main thread increments a counter in shared
// memory before it acknowledges a change, which voids its entries. Other nodes' changes do so during a barrier. So a cached
// result is never older than the last acknowledged change. Errors and absent results are not cached.

import { resolved } from '../../base/async/eventual.js';
import type { Clock } from '../../base/clock.js';
import { boundedMap } from '../../base/memory/bounded-map.js';

/** Size and TTL of each of a worker's caches of names and links. The TTL covers a failed write that commits later. */
const cachedLookupsCountMax = 4096;
export const cachedLookupMilliseconds = 60_000;

export interface LookupCacheDeps {
  /** Reads a key's counter. Undefined if the main thread does not learn of every change in time; then nothing is cached. */
  readonly generationOf: ((key: string) => number) | undefined;
  /** If set, the counters are current only after it. */
  readonly barrier?: (() => Promise<void>) | undefined;
  readonly clock: Pick<Clock, 'now'>;
  /** In entries. */
  readonly capacity?: number | undefined;
}

/** For keys that have more than the name, such as a version. */
export function keyedBy({ generationOf, ...deps }: LookupCacheDeps, nameOf: (key: string) => string): LookupCacheDeps {
  return { generationOf: generationOf && ((key) => generationOf(nameOf(key))), ...deps };
}

interface Entry<Result> {
  readonly result: Promise<Result>;
  readonly generation: number;
  readonly expiresAt: number;
}

/** `validUntil` returns when a result expires by itself, in Unix milliseconds. Callers share results, and must not change them. */
export function cachedLookup<Result>(
  { generationOf, barrier, clock, capacity = cachedLookupsCountMax }: LookupCacheDeps,
  lookUp: (key: string) => Promise<Result>,
  validUntil: (result: Result) => number = () => Number.POSITIVE_INFINITY,
): (key: string) => Promise<Result> {
  if (generationOf === undefined) return lookUp;
  const entries = boundedMap<string, Entry<Result>>(capacity);
  const load = (key: string) => {
    // Read before the call, so that a change during the call voids its result.
    const generation = generationOf(key);
    return lookUp(key).then((found) => {
      if (found === undefined) return found;
      const expiresAt = Math.min(validUntil(found), clock.now() + cachedLookupMilliseconds);
      entries.set(key, { result: resolved(found), generation, expiresAt });
      return found;
    });
  };
  const cached = (key: string) => {
    const entry = entries.get(key);
    return entry?.generation === generationOf(key) && clock.now() < entry.expiresAt ? entry.result : undefined;
  };
  if (barrier === undefined) return (key) => cached(key) ?? load(key);
  // A lookup passes a barrier of its own.
  return (key) => (cached(key) === undefined ? load(key) : barrier().then(() => cached(key) ?? load(key)));
}
