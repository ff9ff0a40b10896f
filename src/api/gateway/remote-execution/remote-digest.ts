// Decodes the digests of the Remote Execution API, and selects the store for a digest function.

import { type Digest, hashLength, parseHash, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { NamedBlobs } from '../../../base/store/blob-store.js';
import {
  DigestFunction_Value,
  type Digest as DigestMessage,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { GatewayReading } from '../gateway-deps.js';

/** Defaults to SHA-256; BLAKE3 clients always name their function. Throws `invalid_argument` for other functions. */
export function storeFor(
  { blobs, sha256 }: Pick<GatewayReading, 'blobs' | 'sha256'>,
  digestFunction: DigestFunction_Value,
): NamedBlobs {
  if (digestFunction === DigestFunction_Value.BLAKE3) return blobs;
  if (digestFunction === DigestFunction_Value.SHA256 || digestFunction === DigestFunction_Value.UNKNOWN) return sha256;
  throw new CairnError('invalid_argument', 'digest_function must be SHA256 or BLAKE3');
}

/** Throws `invalid_argument` for a missing or malformed digest. */
export function fromRemoteDigest(message: Pick<DigestMessage, 'hash' | 'sizeBytes'> | undefined): Digest {
  if (message === undefined) throw new CairnError('invalid_argument', 'a digest is required');
  const { hash, sizeBytes } = message;
  if (!/^[0-9a-f]{64}$/.test(hash)) {
    throw new CairnError('invalid_argument', `invalid hash ${JSON.stringify(hash)}: expected 64 lower-case hex digits`);
  }
  if (sizeBytes > protocolLimits.blobBytesMax) {
    throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
  }
  return toDigest(parseHash(hash), sizeBytes);
}

/** Maps the character code of a lower-case hex digit to its value, and all others to 255. */
const valueOfDigit = new Uint8Array(256).fill(255);
for (const [value, digit] of [...'0123456789abcdef'].entries()) valueOfDigit[digit.charCodeAt(0)] = value;

/** Like `fromRemoteDigest`, for a hash that is still text in an encoded message. */
export function digestAt(bytes: Uint8Array, start: number, end: number, size: number): Digest {
  const hash = new Uint8Array(hashLength);
  let digits = end - start === 2 * hashLength ? 0 : 255;
  for (let i = 0; i < hashLength && digits < 16; i++) {
    const high = valueOfDigit[bytes[start + 2 * i]!]!;
    const low = valueOfDigit[bytes[start + 2 * i + 1]!]!;
    digits |= high | low;
    hash[i] = (high << 4) | low;
  }
  if (digits < 16 && size <= protocolLimits.blobBytesMax) return toDigest(toHash(hash), size);
  // Let the general decoder produce the error.
  const text = new TextDecoder().decode(bytes.subarray(start, Math.min(end, start + 4 * hashLength)));
  return fromRemoteDigest({ hash: text, sizeBytes: size < 2 ** 63 ? BigInt(size) : -1n });
}
