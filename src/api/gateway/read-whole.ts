// Reads a small blob into memory.

import type { Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { storeLimits } from '../../base/limits/store.js';
import { smallBytes } from '../../base/memory/small-bytes.js';
import type { NamedBlobs } from '../../base/store/blob-store.js';

/** Undefined if the blob is missing or damaged. The store treats a damaged blob as missing from then on. */
export async function readWhole(
  store: Pick<NamedBlobs, 'open' | 'readNow'>,
  { hash, size }: Digest,
): Promise<Uint8Array | undefined> {
  if (size <= callLimits.fastPathCopiedBytesMax) {
    const bytes = smallBytes(size);
    if (store.readNow?.(hash, bytes) === size) return bytes;
  }
  const handle = await store.open(hash);
  if (handle === undefined) return undefined;
  try {
    if (handle.digest.size !== size) return undefined;
    const bytes = new Uint8Array(size);
    handle.willRead?.({ start: 0, end: size });
    for (let start = 0; start < size; start += storeLimits.readBytesMax) {
      bytes.set(await handle.read({ start, end: Math.min(start + storeLimits.readBytesMax, size) }), start);
    }
    return bytes;
  } catch (error) {
    if (['corrupt', 'not_found'].includes(errorCode(error))) return undefined;
    throw error;
  } finally {
    await handle.close();
  }
}
