// Uploads a large blob by `UploadPart`, so that an interruption costs one part, and a later call continues where the server is.
// The first part passes nginx's default limit. Parts then grow while they arrive quickly.

import { BlobReader } from '../../base/blob-reader.js';
import type { Clock } from '../../base/clock.js';
import type { Digest } from '../../base/digest.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { kib, mib } from '../../base/units.js';
import type { Call, UploadOptions } from '../transport/blob-connection.js';
import { decodePart, encodePart } from '../transport/message.js';

export const firstPartBytes = mib - kib;
/** An interruption loses about this much of the transfer. */
const quickPartMillisecondsMax = 2000;
/** A server loses an upload when it restarts. More losses mean that a load balancer spreads the parts over servers that do not relay them. */
const restartsCountMax = 1;
/** The server has too many open uploads, or keeps losing this one. */
const codesWithoutParts: readonly ErrorCode[] = ['overloaded', 'out_of_range'];

/**
 * Resolves to whether the blob existed, or to undefined if the caller must send it whole. `onOffset` gets the number of
 * bytes that the server has.
 */
export async function uploadParts(
  { call, clock }: { readonly call: Call; readonly clock: Pick<Clock, 'monotonic'> },
  digest: Digest,
  source: Uint8Array | Blob,
  { signal, copiesMin, onOffset }: Pick<UploadOptions, 'signal' | 'copiesMin'> & { onOffset(offset: number): void },
): Promise<boolean | undefined> {
  const size = source instanceof Blob ? source.size : source.length;
  if (size !== digest.size)
    throw new CairnError('digest_mismatch', `expected ${digest.size} bytes, but the source has ${size}`);
  let partBytes = firstPartBytes;
  let partBytesMax: number = clientLimits.filePartBytes;
  let [offset, restartsCount, hasSkipped, existed] = [0, 0, false, false];
  while (offset < size) {
    const end = Math.min(offset + partBytes, size);
    const request = encodePart(digest, copiesMin, offset, await readPart(source, offset, end));
    const sentAt = clock.monotonic();
    try {
      ({ offset, existed } = decodePart(await call('/cairn.v1.BlobService/UploadPart', request, signal)));
    } catch (error) {
      const code = errorCode(error);
      // A page at another origin sees a proxy's 413 only as a failed connection.
      if (end - offset > firstPartBytes && (code === 'too_large' || code === 'unavailable')) {
        [partBytes, partBytesMax] = [firstPartBytes, firstPartBytes];
        continue;
      }
      // The bytes of an earlier sender may have been wrong.
      const isLost = code === 'out_of_range' || (code === 'digest_mismatch' && hasSkipped);
      if (isLost && restartsCount++ < restartsCountMax) {
        offset = 0;
        continue;
      }
      if (codesWithoutParts.includes(code)) return undefined;
      throw error;
    }
    if (offset < end || offset > size)
      throw new CairnError('internal', `the server reports offset ${offset} after a part up to ${end}`);
    hasSkipped ||= offset > end;
    onOffset(offset);
    const isQuick = clock.monotonic() - sentAt <= quickPartMillisecondsMax;
    partBytes = isQuick ? Math.min(2 * partBytes, partBytesMax) : Math.max(partBytes >> 1, firstPartBytes);
  }
  return existed;
}

async function readPart(source: Uint8Array | Blob, start: number, end: number): Promise<Uint8Array> {
  if (source instanceof Uint8Array) return source.subarray(start, end);
  // A slice is no `File`, so the reader makes no second pass over it. The server verifies the digest.
  return new BlobReader(source.slice(start, end)).read(0, end - start);
}
