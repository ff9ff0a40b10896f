// A stream's bit rate, as an exponentially weighted moving average.

import { limits } from '../../base/limits.js';
import type { StreamTail } from './stream-rows.js';

type Measured = Pick<StreamTail, 'bitRate' | 'changedAt'>;

/** The rate in bits per second at `now`, assuming no appends since the tail was written. */
export function bitRateAt({ bitRate, changedAt }: Measured, now: number): number {
  return bitRate * Math.exp(-Math.max(0, now - changedAt) / limits.bitRateMilliseconds);
}

/** The rate after appending `bytes` at `now`. */
export function addedRate(tail: Measured, now: number, bytes: number): number {
  return Math.round(bitRateAt(tail, now) + (8000 * bytes) / limits.bitRateMilliseconds);
}
