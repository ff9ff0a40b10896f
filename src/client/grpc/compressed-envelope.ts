// Gzip compression of gRPC messages.

import { promisify } from 'node:util';
import { gunzipSync, gzip } from 'node:zlib';
import { envelopeHeadBytes, envelopeOf } from '../../base/envelope.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

export const compressedFlag = 1;

/** Compresses the envelope's message if that makes it smaller. */
export async function compressedEnvelope(envelope: Uint8Array): Promise<Uint8Array> {
  if (envelope.length < limits.fileCompressBytesMin) return envelope;
  const shorter = envelopeOf(await promisify(gzip)(envelope.subarray(envelopeHeadBytes), { level: 1 }));
  shorter[0] = compressedFlag;
  return shorter.length < envelope.length ? shorter : envelope;
}

/** Throws `too_large` if the result exceeds the message size limit, `internal` if the input is not gzip. */
export function decompressed(message: Uint8Array): Uint8Array {
  try {
    return gunzipSync(message, { maxOutputLength: limits.requestMessageBytesMax });
  } catch (cause) {
    const isLong = (cause as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
    if (isLong) throw new CairnError('too_large', 'the server sent a message that is too large', { cause });
    throw new CairnError('internal', 'the server sent invalid gzip data', { cause });
  }
}
