// Builds a response body from ranges of an open blob.

import { limits } from '../../base/limits.js';
import { scratchBytes } from '../../base/node/buffer-pair.js';
import type { ByteRange } from '../../base/range.js';
import { type Part, type PieceSource, ReadAhead } from '../flow/read-ahead.js';
import type { Exchange } from './exchange.js';
import type { BodyPieces } from './response.js';

export function partBytes(part: Part): number {
  return part instanceof Uint8Array ? part.length : part.end - part.start;
}

/** The range, if the body is one range of at most `firstReadBytes`. */
export function onlyShortRange([part, other]: readonly Part[]): ByteRange | undefined {
  if (part === undefined || part instanceof Uint8Array || other !== undefined) return undefined;
  return partBytes(part) <= limits.firstReadBytes ? part : undefined;
}

/** Takes ownership of the handle. Streams the body unless it is one short range. */
export async function blobBody(
  exchange: Exchange,
  handle: PieceSource,
  parts: readonly Part[],
): Promise<Uint8Array | BodyPieces | undefined> {
  const range = onlyShortRange(parts);
  if (range !== undefined || parts.length === 0) {
    try {
      return range && (await handle.read(range, exchange.buffers.take(scratchBytes(range, handle.digest.size))));
    } finally {
      await handle.close();
    }
  }
  // A multipart body has short pieces, which the response acknowledges before sending them, so it cannot recycle
  // buffers.
  const memory = parts.length === 1 ? { buffers: exchange.buffers, ...exchange.memory } : exchange.memory;
  const pieces = new ReadAhead(handle, parts, exchange, memory);
  return {
    next: () => pieces.next(),
    async close() {
      await pieces.settle();
      await handle.close();
    },
  };
}
