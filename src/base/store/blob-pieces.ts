// Streams the bytes of an open blob.

import { storeLimits } from '../limits/store.js';
import type { ByteRange } from '../range.js';
import type { BlobHandle } from './blob-store.js';

/** Each piece is a new buffer. The caller must close the handle. */
export async function* blobPieces(
  handle: Pick<BlobHandle, 'digest' | 'read' | 'willRead'>,
  range: ByteRange = { start: 0, end: handle.digest.size },
): AsyncGenerator<Uint8Array> {
  handle.willRead?.(range);
  for (let start = range.start; start < range.end; start += storeLimits.readBytesMax) {
    yield await handle.read({ start, end: Math.min(start + storeLimits.readBytesMax, range.end) });
  }
}
