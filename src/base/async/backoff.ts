// Exponential backoff with jitter.

import { type Random, systemRandom } from '../random.js';

export interface BackoffRange {
  readonly first: number;
  readonly most: number;
}

/**
 * Returns the milliseconds to wait after a failure; `failures` counts the earlier ones. The delay doubles up to `most`.
 * Jitter picks from its upper half, so that clients that lost a server together do not reconnect together.
 */
export function backoff(failures: number, { first, most }: BackoffRange, random: Random = systemRandom): number {
  const longest = Math.min(most, first * 2 ** Math.min(failures, 30));
  return longest * (0.5 + random.bytes(1)[0]! / 512);
}
