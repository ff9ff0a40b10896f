// Splits a byte stream into runs of given lengths, as the steps of a delta need them. Calls must not overlap.

import { damagedContent } from '../../base/errors.js';

export class PieceReader {
  readonly #pieces: AsyncGenerator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);
  #joined = new Uint8Array(0);

  /** The stream is not read before the first `take`. */
  constructor(pieces: AsyncGenerator<Uint8Array>) {
    this.#pieces = pieces;
  }

  /** Yields the next `length` bytes as views of the stream's pieces. Throws `corrupt` if the stream ends first. */
  async *take(length: number): AsyncGenerator<Uint8Array> {
    for (let left = length; left > 0;) {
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

  /** Like `take`, but returns one new view, which is valid until the next call. */
  async takeJoined(length: number): Promise<Uint8Array> {
    let at = 0;
    for await (const piece of this.take(length)) {
      if (piece.length === length) return piece;
      if (this.#joined.length < length) this.#joined = new Uint8Array(length);
      this.#joined.set(piece, at);
      at += piece.length;
    }
    return this.#joined.subarray(0, length);
  }

  async close(): Promise<void> {
    await this.#pieces.return(undefined);
  }
}
