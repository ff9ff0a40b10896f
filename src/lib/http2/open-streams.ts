// Counts the open streams of all connections that one thread serves at one address. The limits on connections and on the streams of each
// multiply to millions, so this is the limit that bounds their memory. Every connection may open a few streams whatever the others hold.

import { limits } from '../../base/limits.js';

export class OpenStreams {
  readonly #countMax: number;
  #count = 0;

  constructor(countMax: number = limits.streamsCountMax) {
    this.#countMax = countMax;
  }

  /** Counts a new stream of a connection that has `ownCount` open, unless it must be refused. */
  open(ownCount: number): boolean {
    if (ownCount >= limits.streamsPerSessionCountMax) return false;
    if (this.#count >= this.#countMax && ownCount >= limits.streamsPerSessionCountMin) return false;
    this.#count++;
    return true;
  }

  close(): void {
    this.#count--;
  }
}
