// Reads a blob range with one call, as plain bytes or as a slice.

import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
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
  return dataOf(open, {
    method: '/zako.v1.transport.Transport/Download',
    envelopes: encodeResource(digest, isWhole ? undefined : range),
    signal,
  });
}

/** Streams the slice. Leaving the loop cancels the call. */
export function readSlice(
  open: GrpcCalls['open'],
  { hash }: Digest,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  return dataOf(open, {
    method: '/cairn.v1.BlobService/ReadSlice',
    envelopes: encodeSliceRequest(hash, range),
    signal,
  });
}

/** Both response types have a single field with the data. */
async function* dataOf(open: GrpcCalls['open'], call: StreamedCall): AsyncGenerator<Uint8Array> {
  const response = await open(call);
  try {
    for (let message = await response.next(); message !== undefined; message = await response.next()) {
      const data = decodeData(message);
      if (data.length > 0) yield data;
    }
  } finally {
    response.giveUp();
  }
}
