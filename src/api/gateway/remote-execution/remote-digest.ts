// Digests as the Remote Execution API writes them, and the store in which each of its hash functions finds blobs.

import type { NamedBlobs } from '../../../base/blob-store.js';
import { type Digest, parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import {
  DigestFunction_Value,
  type Digest as DigestMessage,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { GatewayReading } from '../gateway-deps.js';

/** SHA-256 where the client does not say: those that know BLAKE3 always do. `invalid_argument` for other functions. */
export function storeFor(
  { blobs, sha256 }: Pick<GatewayReading, 'blobs' | 'sha256'>,
  digestFunction: DigestFunction_Value,
): NamedBlobs {
  if (digestFunction === DigestFunction_Value.BLAKE3) return blobs;
  if (digestFunction === DigestFunction_Value.SHA256 || digestFunction === DigestFunction_Value.UNKNOWN) return sha256;
  throw new CairnError('invalid_argument', 'digests are of SHA256 or BLAKE3 here');
}

/** `invalid_argument` for anything but a digest. */
export function fromRemoteDigest(message: Pick<DigestMessage, 'hash' | 'sizeBytes'> | undefined): Digest {
  if (message === undefined) throw new CairnError('invalid_argument', 'a digest is missing');
  const { hash, sizeBytes } = message;
  if (!/^[0-9a-f]{64}$/.test(hash)) {
    throw new CairnError('invalid_argument', `${JSON.stringify(hash)} is no hash of 64 lower-case hex digits`);
  }
  if (sizeBytes > limits.blobBytesMax) {
    throw new CairnError('too_large', `a blob has at most ${limits.blobBytesMax} bytes`);
  }
  return toDigest(parseHash(hash), sizeBytes);
}
