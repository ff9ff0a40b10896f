// Limits the open streams of all connections on one thread and listener. The per-connection limits multiply to millions
// of streams, so this is what bounds their memory. Each connection is still guaranteed a few streams.

import { connectionLimits } from '../../base/limits/connection.js';

/** HTTP/2 streams per thread and listener. Above this, each session gets only `streamsPerSessionCountMin`. */
const streamsCountMax = 16_384;
export const streamsPerSessionCountMin = 2;

export class OpenStreams {
  /** The sessions whose streams have an `Overdraft`. */
  overdraftsCount = 0;
  readonly #countMax: number;
  #count = 0;

  constructor(countMax: number = streamsCountMax) {
    this.#countMax = countMax;
  }

  /** Admits and counts a new stream for a connection with `ownCount` open streams, or returns false. */
  open(ownCount: number): boolean {
    if (ownCount >= connectionLimits.streamsPerSessionCountMax) return false;
    if (this.#count >= this.#countMax && ownCount >= streamsPerSessionCountMin) return false;
    this.#count++;
    return true;
  }

  close(): void {
    this.#count--;
  }
}
