// Looks whether a stream is short enough to be held in memory.

import { interruptible } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';

export type StreamStart = { readonly isWhole: true; readonly bytes: Uint8Array } | LongStream;

export interface LongStream {
  readonly isWhole: false;
  /** All of the stream, from its first byte on. Undefined once a reader has gone beyond the start that is in memory. */
  read(): AsyncIterable<Uint8Array> | undefined;
  /** Must be called in the end. Does not wait for a source that stalls. */
  close(): void;
}

/** Reads until the end, or until there are more than `bytesMax` bytes. */
export async function readStart(
  source: AsyncIterable<Uint8Array>,
  bytesMax: number,
  signal: AbortSignal | undefined,
): Promise<StreamStart> {
  const rest = interruptible(source, signal);
  const pieces: Uint8Array[] = [];
  let length = 0;
  for (let next = await rest.next(); !next.done; next = await rest.next()) {
    // Not by `slice`, which shares memory when the piece is a `Buffer`.
    pieces.push(new Uint8Array(next.value));
    length += next.value.length;
    if (length > bytesMax) return longStream(pieces, rest);
  }
  return { isWhole: true, bytes: concatBytes(pieces) };
}

function longStream(pieces: readonly Uint8Array[], rest: AsyncGenerator<Uint8Array>): LongStream {
  let isBeyondStart = false;
  async function* joined(): AsyncGenerator<Uint8Array> {
    yield* pieces;
    isBeyondStart = true;
    yield* rest;
  }
  return {
    isWhole: false,
    read: () => (isBeyondStart ? undefined : joined()),
    close: () => void rest.return(undefined).catch(() => {}),
  };
}
