// Decodes the digests of the Remote Execution API, and selects the store for a digest function.

import type { NamedBlobs } from '../../../base/blob-store.js';
import { type Digest, parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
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
  if (sizeBytes > limits.blobBytesMax) {
    throw new CairnError('too_large', `a blob must not exceed ${limits.blobBytesMax} bytes`);
  }
  return toDigest(parseHash(hash), sizeBytes);
}
