// Converts between digest messages and validated digests.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { type Digest, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { Digest as DigestMessage, DigestSchema } from '../../../gen/zako/v1/digest/digest_pb.js';

/** Throws `invalid_argument` if the digest is absent, its hash is not 32 bytes, or its size exceeds 2⁵³ − 1. */
export function fromDigestMessage(message: DigestMessage | undefined): Digest {
  if (message === undefined) throw new CairnError('invalid_argument', 'the digest is missing');
  return toDigest(toHash(message.blake3), message.sizeBytes);
}

export function toDigestMessage(digest: Digest): MessageInitShape<typeof DigestSchema> {
  return { sizeBytes: BigInt(digest.size), blake3: digest.hash };
}
