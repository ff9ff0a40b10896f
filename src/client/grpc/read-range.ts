// Reads a blob range as plain bytes or as a slice. That takes one call, unless the link's speed calls for a change of
// compression.

import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import { isWorthRestarting } from '../transport/link.js';
import { decodeData, encodeResource, encodeSliceRequest } from '../transport/message.js';
import type { GrpcCalls, StreamedCall } from './grpc-connection.js';

/** Streams the bytes. Leaving the loop cancels the call. */
export function readRange(
  open: GrpcCalls['open'],
  digest: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const isWhole = range.start === 0 && range.end === digest.size;
  const call = {
    method: '/zako.v1.transport.Transport/Download',
    envelopes: encodeResource(digest, isWhole ? undefined : range),
    signal,
  };
  const requestFrom = (offset: number) => encodeResource(digest, { start: range.start + offset, end: range.end });
  return dataOf(open, call, range.end - range.start, requestFrom);
}

/** Streams the slice. Leaving the loop cancels the call. */
export function readSlice(
  open: GrpcCalls['open'],
  { hash }: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const call = { method: '/cairn.v1.BlobService/ReadSlice', envelopes: encodeSliceRequest(hash, range), signal };
  return dataOf(open, call, range.end - range.start);
}

/**
 * Streams a response whose messages have a single field with about `sizeBytes` of data in all. To change compression, it
 * continues with `requestFrom` at an offset in that data. Without it, it repeats the call and skips what it has yielded.
 */
async function* dataOf(
  open: GrpcCalls['open'],
  call: StreamedCall,
  sizeBytes: number,
  requestFrom?: (offset: number) => Uint8Array,
): AsyncGenerator<Uint8Array> {
  let response = await open(call);
  let [yieldedBytes, skippedBytes] = [0, 0];
  try {
    for (let message = await response.next(); message !== undefined; message = await response.next()) {
      const data = decodeData(message);
      const unseen = skippedBytes === 0 ? data : data.subarray(skippedBytes);
      skippedBytes -= data.length - unseen.length;
      yieldedBytes += unseen.length;
      if (unseen.length > 0) yield unseen;
      const repeatedBytes = requestFrom === undefined ? yieldedBytes : 0;
      if (!response.isOutdated() || !isWorthRestarting(repeatedBytes, sizeBytes - yieldedBytes)) continue;
      response.giveUp();
      response = await open({ ...call, envelopes: requestFrom?.(yieldedBytes) ?? call.envelopes });
      skippedBytes = repeatedBytes;
    }
  } finally {
    response.giveUp();
  }
}
