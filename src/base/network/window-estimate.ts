// Estimates the HTTP/2 receive window that keeps a link full, for the server and the client. The estimate only grows.
//
// On any link, it grows with the consumed bytes up to a base size. Beyond that, it is a multiple of the bytes consumed
// within one round trip: the bandwidth-delay product. A slow link or a slow consumer therefore earns no large window.

import type { Clock } from '../clock.js';
import { kib, mib } from '../units.js';

/** A stream's window grows to its base size over this many bytes. */
export const windowGrowthBytes = 128 * kib;
/** Beyond its base size, a window covers the bytes of this many round trips, up to a maximum. */
const windowRoundTripsCount = 4;
export const roundTripMillisecondsMax = 1000;
const streamWindowBytesMax = 16 * mib;

export class WindowEstimate {
  bytes = 0;
  #totalBytes = 0;
  #sampleBytes = 0;
  #sampleStart = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly baseBytes: number,
  ) {}

  /** `roundTripMilliseconds` is zero while it is unknown. */
  consumed(bytes: number, roundTripMilliseconds: number): void {
    const now = this.clock.monotonic();
    if (now - this.#sampleStart >= Math.min(roundTripMilliseconds, roundTripMillisecondsMax)) {
      this.#sampleStart = now;
      this.#sampleBytes = 0;
    }
    this.#sampleBytes += bytes;
    this.#totalBytes += bytes;
    const base = this.baseBytes * Math.min(1, this.#totalBytes / windowGrowthBytes);
    const wanted = Math.max(this.bytes, base, windowRoundTripsCount * this.#sampleBytes);
    this.bytes = Math.min(wanted, streamWindowBytesMax);
  }
}
