// Reads bytes of a blob with one call: as they are, or as a slice.

import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import { decodeData, encodeResource, encodeSliceRequest } from '../transport/message.js';
import type { GrpcCalls, StreamedCall } from './grpc-connection.js';

/** The bytes as they come. Breaking off stops the server. */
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

/** The slice as it comes. Breaking off stops the server. */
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

/** Both answers have one field, with the next bytes. */
async function* dataOf(open: GrpcCalls['open'], call: StreamedCall): AsyncGenerator<Uint8Array> {
  const answer = await open(call);
  try {
    for (let message = await answer.next(); message !== undefined; message = await answer.next()) {
      const data = decodeData(message);
      if (data.length > 0) yield data;
    }
  } finally {
    answer.giveUp();
  }
}
