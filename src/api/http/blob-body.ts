// Builds a response body from ranges of an open blob.

import { type Part, type PieceSource, ReadAhead } from '../flow/read-ahead.js';
import { shortScratchBytes } from '../flow/short-read.js';
import type { Exchange } from './exchange.js';
import type { BodyPieces } from './response.js';
import { onlyShortRange, readShortRange } from './short-range.js';

/** Takes ownership of the handle. Streams the body unless it is one short range. */
export async function blobBody(
  exchange: Exchange,
  handle: PieceSource,
  parts: readonly Part[],
): Promise<Uint8Array | BodyPieces | undefined> {
  if (parts.length === 0) {
    await handle.close();
    return undefined;
  }
  const range = onlyShortRange(parts);
  if (range !== undefined)
    return readShortRange(handle, range, exchange.buffers.take(shortScratchBytes(handle.digest.size)));
  const pieces = new ReadAhead(handle, parts, exchange, { buffers: exchange.buffers, ...exchange.memory });
  return {
    next: () => pieces.next(),
    async close() {
      await pieces.settle();
      await handle.close();
    },
  };
}
