// Builds a response body from ranges of an open blob.

import { limits } from '../../base/limits.js';
import { type Part, type PieceSource, ReadAhead } from '../flow/read-ahead.js';
import type { Exchange } from './exchange.js';
import type { BodyPieces } from './response.js';

export function partBytes(part: Part): number {
  return part instanceof Uint8Array ? part.length : part.end - part.start;
}

/** Takes ownership of the handle. Streams the body unless it is one part of at most `firstReadBytes`. */
export async function blobBody(
  exchange: Exchange,
  handle: PieceSource,
  parts: readonly Part[],
): Promise<Uint8Array | BodyPieces | undefined> {
  const [range] = parts;
  if (range === undefined || (parts.length === 1 && partBytes(range) <= limits.firstReadBytes)) {
    try {
      return range === undefined || range instanceof Uint8Array ? range : await handle.read(range);
    } finally {
      await handle.close();
    }
  }
  // A multipart body has short pieces, which the response acknowledges before sending them, so it cannot recycle
  // buffers.
  const memory = parts.length === 1 ? ({ recycles: true, ...exchange.memory } as const) : exchange.memory;
  const pieces = new ReadAhead(handle, parts, exchange, memory);
  return {
    next: () => pieces.next(),
    async close() {
      await pieces.settle();
      await handle.close();
    },
  };
}
