// How long to wait before something that failed is tried again.

import { type Random, systemRandom } from '../random.js';

export interface BackoffRange {
  readonly first: number;
  readonly most: number;
}

/**
 * Milliseconds to wait after a failure; `failures` counts the earlier ones. The wait doubles each time, up to
 * `most`, and is drawn from its upper half, so that clients which lost a server together do not return together.
 */
export function backoff(failures: number, { first, most }: BackoffRange, random: Random = systemRandom): number {
  const longest = Math.min(most, first * 2 ** Math.min(failures, 30));
  return longest * (0.5 + random.bytes(1)[0]! / 512);
}
