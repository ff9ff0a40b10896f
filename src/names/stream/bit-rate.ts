// A stream's bit rate, as an exponentially weighted moving average.

import type { StreamTail } from './stream-rows.js';

/** Window over which a stream's bit rate is averaged. */
const bitRateMilliseconds = 10_000;

type Measured = Pick<StreamTail, 'bitRate' | 'changedAt'>;

/** The rate in bits per second at `now`, assuming no appends since the tail was written. */
export function bitRateAt({ bitRate, changedAt }: Measured, now: number): number {
  return bitRate * Math.exp(-Math.max(0, now - changedAt) / bitRateMilliseconds);
}

/** The rate after appending `bytes` at `now`. */
export function addedRate(tail: Measured, now: number, bytes: number): number {
  return Math.round(bitRateAt(tail, now) + (8000 * bytes) / bitRateMilliseconds);
}
