// The headers with which a server verifies a request body. One pass over the body computes all of them.

import { createHash } from 'node:crypto';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { crc32 } from '../../../base/node/crc32.js';
import type { HttpBody } from './exchange.js';
import type { Checksum } from './upload-options.js';

export interface IntegrityHeaders {
  readonly 'x-amz-content-sha256': string;
  readonly 'content-md5'?: string;
  readonly 'x-amz-checksum-crc32'?: string;
}

/** TLS already authenticates the body, so the signature covers it only without TLS. */
export async function integrityHeaders(
  body: HttpBody,
  checksum: Checksum,
  origin: URL,
  signal: AbortSignal | undefined,
): Promise<IntegrityHeaders> {
  const sha256 = origin.protocol === 'https:' ? undefined : createHash('sha256');
  const md5 = checksum === 'md5' ? createHash('md5') : undefined;
  const crc = checksum === 'crc32' ? Buffer.alloc(4) : undefined;
  const add = (piece: Uint8Array) => {
    throwIfCanceled(signal);
    sha256?.update(piece);
    md5?.update(piece);
    crc?.writeUInt32BE(crc32(piece, crc.readUInt32BE()));
  };
  if (!('read' in body)) for (const piece of body) add(piece);
  else if (sha256 || md5 || crc) for await (const piece of body.read()) add(piece);
  return {
    'x-amz-content-sha256': sha256?.digest('hex') ?? 'UNSIGNED-PAYLOAD',
    ...(md5 && { 'content-md5': md5.digest('base64') }),
    ...(crc && { 'x-amz-checksum-crc32': crc.toString('base64') }),
  };
}
