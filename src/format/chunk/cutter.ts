// The chunker interface, which finds chunk boundaries. A cutter may start at the beginning of a stream or at any
// boundary. Its result does not depend on how the input is split into pieces.

import { concatBytes } from '../../base/bytes.js';
import { assert } from '../../base/errors.js';

/** Keeps state only for the current chunk. */
export interface Cutter {
  /**
   * Consumes input and returns how many leading bytes certainly belong to the current chunk; `ended` then says whether
   * the chunk ends there. If not, at most one byte is left over, which the caller must pass again with more input.
   */
  advance(bytes: Uint8Array): number;
  /** Whether the last `advance` found a boundary. */
  readonly ended: boolean;
}

/** Consecutive bytes of one chunk. */
export interface Piece {
  readonly bytes: Uint8Array;
  /** Whether the chunk ends after these bytes. */
  readonly ends: boolean;
}

/** Splits the pieces of a stream at chunk boundaries. Buffers at most one byte. */
export class StreamCutter {
  #held: number | undefined;

  constructor(private readonly cutter: Cutter) {}

  /** Must be iterated to the end. Yields views of `bytes`, except for a piece that starts with the held byte. */
  *push(bytes: Uint8Array): Generator<Piece> {
    for (let from = 0; from < bytes.length;) {
      const held = this.#held;
      const here = held === undefined ? bytes.subarray(from) : Uint8Array.of(held, bytes[from]!);
      const taken = this.cutter.advance(here);
      const ends = this.cutter.ended;
      if (taken > 0 || ends) {
        if (taken > 0) this.#held = undefined;
        from += held === undefined ? taken : Math.max(0, taken - 1);
        yield { bytes: here.subarray(0, taken), ends };
      } else {
        assert(here.length === 1, 'two bytes are enough to advance');
        this.#held = here[0]!;
        from += 1;
      }
    }
  }

  /** Returns the buffered byte, if any. At the end of the stream it belongs to the current chunk. */
  rest(): Uint8Array {
    return this.#held === undefined ? new Uint8Array(0) : Uint8Array.of(this.#held);
  }
}

/** Yields the chunks of a stream, whose source must not reuse its pieces. */
export async function* wholeChunks(pieces: AsyncIterable<Uint8Array>, cutter: Cutter): AsyncGenerator<Uint8Array> {
  const stream = new StreamCutter(cutter);
  let open: Uint8Array[] = [];
  for await (const piece of pieces) {
    for (const { bytes, ends } of stream.push(piece)) {
      open.push(bytes);
      if (!ends) continue;
      yield concatBytes(open);
      open = [];
    }
  }
  const last = concatBytes([...open, stream.rest()]);
  if (last.length > 0) yield last;
}
