// Reads an open blob as zstd frames. The frames of a blob that is stored compressed are passed on unchanged.

import type { ByteRange } from '../../base/range.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import { framesOf } from '../../lib/zstd/compress-in-steps.js';
import type { PieceSource } from './read-ahead.js';

/** Returns frames that decompress to the range. The caller owns them. */
export async function readFrames(handle: BlobHandle, range: ByteRange): Promise<Uint8Array> {
  return handle.readCompressed === undefined ? framesOf(await handle.read(range)) : handle.readCompressed(range);
}

/** A source whose pieces are the frames of the requested ranges. Closing it closes the handle. */
export function compressedPieces(handle: BlobHandle): PieceSource {
  return {
    digest: handle.digest,
    willRead: handle.willRead,
    pieceBytesMax: handle.pieceBytesMax,
    read: (range) => readFrames(handle, range),
    close: () => handle.close(),
  };
}
