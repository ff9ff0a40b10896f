// The bit rate of a stream as one number: an average in which the past counts for less and less.

import { limits } from '../../base/limits.js';
import type { StreamTail } from './stream-rows.js';

type Measured = Pick<StreamTail, 'bitRate' | 'changedAt'>;

/** Bits a second at this time, if nothing has come since the tail was written. */
export function bitRateAt({ bitRate, changedAt }: Measured, now: number): number {
  return bitRate * Math.exp(-Math.max(0, now - changedAt) / limits.bitRateMilliseconds);
}

/** The rate after so many more bytes. */
export function addedRate(tail: Measured, now: number, bytes: number): number {
  return Math.round(bitRateAt(tail, now) + (8000 * bytes) / limits.bitRateMilliseconds);
}
