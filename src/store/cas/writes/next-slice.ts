// Divides a batch of blobs into the slices that one turn of the event loop works on.

import { storeLimits } from '../../../base/limits/store.js';
import type { WriteManyOptions } from '../../../base/store/blob-store.js';

/** The end of the slice that starts here, and its cost in a budget of `writeSliceCountMax` for each turn. */
export function nextSlice(
  blobs: readonly { readonly bytes: Uint8Array }[],
  start: number,
  packs: WriteManyOptions['packs'],
): { readonly end: number; readonly cost: number } {
  const { writeSliceCountMax, writeSliceBytesMax } = storeLimits;
  const endMax = Math.min(blobs.length, start + writeSliceCountMax);
  // Each further slice of chunks would cost a sync, and only a replica hashes them here.
  if (packs === 'chunks') return { end: endMax, cost: endMax - start };
  let end = start;
  let bytes = 0;
  for (; end < endMax && bytes < writeSliceBytesMax; end++) bytes += blobs[end]!.bytes.length;
  return { end, cost: Math.max(end - start, Math.ceil((bytes / writeSliceBytesMax) * writeSliceCountMax)) };
}
