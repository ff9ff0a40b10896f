// Splits a byte stream into runs of given lengths, as the steps of a delta need them. Calls must not overlap.

import { damagedContent } from '../../base/errors.js';

export class PieceReader {
  readonly #pieces: AsyncGenerator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  /** The stream is not read before the first `take`. */
  constructor(pieces: AsyncGenerator<Uint8Array>) {
    this.#pieces = pieces;
  }

  /** Yields the next `length` bytes as views of the stream's pieces. Throws `corrupt` if the stream ends first. */
  async *take(length: number): AsyncGenerator<Uint8Array> {
    for (let left = length; left > 0; ) {
      if (this.#rest.length === 0) {
        const { done, value } = await this.#pieces.next();
        if (done) throw damagedContent(`the data ended ${left} bytes early`);
        this.#rest = value;
      }
      const piece = this.#rest.subarray(0, left);
      this.#rest = this.#rest.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  async close(): Promise<void> {
    await this.#pieces.return(undefined);
  }
}
