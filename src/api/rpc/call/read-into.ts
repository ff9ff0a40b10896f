// Reads a range of a blob into an existing buffer.

import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';

/** The target must be as long as the range, which must be valid for `BlobHandle.read`. */
export async function readInto(target: Uint8Array, handle: BlobHandle, range: ByteRange): Promise<void> {
  const bytes = await handle.read(range, target);
  const isThere = bytes.buffer === target.buffer && bytes.byteOffset === target.byteOffset;
  if (!isThere) target.set(bytes);
}
