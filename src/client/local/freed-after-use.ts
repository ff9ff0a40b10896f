// Frees the memory of a download as its pieces are written, instead of leaving it to full garbage collections.

import { freeBuffer } from '../../base/node/buffers.js';
import { kib } from '../../base/units.js';

/** A buffer of up to this size may be a slab from which Node allocates for unrelated owners. */
const sharedSlabBytesMax = 65 * kib;

/**
 * Passes the pieces on. Each is valid only until the next one is requested.
 *
 * The source must give its buffers away, and yield the bytes of each buffer once and in order, as `get` and
 * `downloadAll` do. A buffer is then unused after the piece that reaches its end.
 */
export async function* freedAfterUse(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) {
    yield piece;
    freePiece(piece);
  }
}

/** Call for each piece of such a source, in order, once it has been used. */
export function freePiece({ buffer, byteOffset, length }: Uint8Array): void {
  const isLast = length > 0 && byteOffset + length === buffer.byteLength;
  if (isLast && buffer.byteLength > sharedSlabBytesMax) freeBuffer(new Uint8Array(buffer));
}
