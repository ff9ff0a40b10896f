// The resource names of ByteStream, which name a blob, its hash function and its encoding.

import { type Digest, parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { DigestFunction_Value } from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';

/** Longest ByteStream resource name. */
const resourceNameCharactersMax = 4096;

export interface BlobResource {
  readonly digestFunction: DigestFunction_Value;
  /** The digest of the uncompressed blob. */
  readonly digest: Digest;
  /** Whether the transfer uses Zstandard. */
  readonly isCompressed: boolean;
}

const blob = String.raw`(?<form>blobs|compressed-blobs/zstd)/(?<blake3>blake3/)?(?<hash>[0-9a-f]{64})/(?<size>\d{1,15})`;
const patterns = {
  read: new RegExp(`^(?:.*/)?${blob}$`),
  write: new RegExp(`^(?:.*/)?uploads/[^/]+/${blob}(?:/.*)?$`),
};

/** The instance name at the start may contain slashes. Throws `invalid_argument` for a malformed name. */
export function parseResourceName(name: string, use: keyof typeof patterns): BlobResource {
  const found = name.length <= resourceNameCharactersMax ? patterns[use].exec(name)?.groups : undefined;
  if (found === undefined) {
    throw new CairnError(
      'invalid_argument',
      `${JSON.stringify(name.slice(0, 200))} is not a valid resource name to ${use}`,
    );
  }
  const size = Number(found.size);
  if (size > protocolLimits.blobBytesMax) {
    throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
  }
  return {
    digestFunction: found.blake3 === undefined ? DigestFunction_Value.SHA256 : DigestFunction_Value.BLAKE3,
    digest: toDigest(parseHash(found.hash!), size),
    isCompressed: found.form !== 'blobs',
  };
}
