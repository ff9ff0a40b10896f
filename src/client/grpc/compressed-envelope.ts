// Compression of gRPC messages: how one call uses it, and the decoding of its responses.

import type { OutgoingHttpHeaders } from 'node:http2';
import { promisify } from 'node:util';
import { gunzipSync, gzip } from 'node:zlib';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { compressedFlag, compressionHeader, envelopeHeadBytes, envelopeOf } from '../../base/network/envelope.js';
import { zstdEnvelope } from '../../lib/zstd/compress-in-steps.js';
import { decompressAtMost } from '../../lib/zstd/zstd.js';
import type { Link } from '../transport/link.js';

/** How one attempt at a call uses compression. */
export interface CallCompression {
  readonly headers: OutgoingHttpHeaders;
  /** Returns the compressed envelope, or undefined if the call does not try to compress it. */
  encode(envelope: Uint8Array): Promise<Uint8Array> | undefined;
  /** True if a new call would ask for a compressed response and this one has not, or the reverse. */
  isResponseOutdated(): boolean;
}

export const noCompression: CallCompression = { headers: {}, encode: () => undefined, isResponseOutdated: () => false };

export const gzipCompression: CallCompression = {
  ...noCompression,
  headers: { 'grpc-encoding': 'gzip', 'grpc-accept-encoding': 'gzip' },
  encode: (envelope) => (envelope.length < clientLimits.fileCompressBytesMin ? undefined : gzipEnvelope(envelope)),
};

async function gzipEnvelope(envelope: Uint8Array): Promise<Uint8Array> {
  const shorter = envelopeOf(await promisify(gzip)(envelope.subarray(envelopeHeadBytes), { level: 1 }), compressedFlag);
  return shorter.length < envelope.length ? shorter : envelope;
}

/**
 * Follows the link's decisions. `request` is the only envelope of the request, or undefined for a stream. A delta is
 * compressed unless the link has proved fast: it is often too short to measure, and costs little next to its planning.
 */
export function zstdCompression(link: Link, request: Uint8Array | undefined, isDelta = false): CallCompression {
  const wantsAll = link.compressesResponses || (isDelta && !link.down.isFast);
  const compressesRequests = () => link.compressesRequests || (isDelta && !link.up.isFast);
  const isWorthIt = ({ length }: Uint8Array) => length >= callLimits.responseCompressBytesMin && compressesRequests();
  // A stream announces zstd even on a fast link, so that it can begin to compress at any message.
  const announces = request === undefined || isWorthIt(request);
  return {
    headers: {
      'grpc-accept-encoding': 'zstd',
      [compressionHeader]: wantsAll ? 'all' : 'stored',
      ...(announces && { 'grpc-encoding': 'zstd' }),
    },
    encode: (envelope) => (announces && isWorthIt(envelope) ? zstdEnvelope(envelope) : undefined),
    isResponseOutdated: () => link.compressesResponses !== wantsAll,
  };
}

/** Throws `too_large` if the result exceeds the message size limit, and `internal` if the input is invalid. */
export function decompressed(message: Uint8Array, encoding: 'gzip' | 'zstd'): Uint8Array {
  const bytesMax = protocolLimits.requestMessageBytesMax;
  try {
    const content =
      encoding === 'zstd' ? decompressAtMost(message, bytesMax) : gunzipSync(message, { maxOutputLength: bytesMax });
    if (content !== undefined) return content;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE') {
      throw new CairnError('internal', `the server sent invalid ${encoding} data`, { cause });
    }
  }
  throw new CairnError('too_large', 'the server sent a message that is too large');
}
