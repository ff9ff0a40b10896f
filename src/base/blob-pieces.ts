// Streams the bytes of an open blob.

import type { BlobHandle } from './blob-store.js';
import { limits } from './limits.js';

/** Each piece is a new buffer. The caller must close the handle. */
export async function* blobPieces(
  handle: Pick<BlobHandle, 'digest' | 'read' | 'willRead'>,
): AsyncGenerator<Uint8Array> {
  const { size } = handle.digest;
  handle.willRead?.({ start: 0, end: size });
  for (let start = 0; start < size; start += limits.readBytesMax) {
    yield await handle.read({ start, end: Math.min(start + limits.readBytesMax, size) });
  }
}
