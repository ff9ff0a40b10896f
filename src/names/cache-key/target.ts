// The target blob, with which every key record starts. A SHA-256 alias adds one byte, unless 0.2.0 wrote it.

import { type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';

export const targetBytes = hashLength + 8;

export function encodeTarget({ hash, size }: Digest): Uint8Array {
  const bytes = new Uint8Array(targetBytes);
  bytes.set(hash);
  new DataView(bytes.buffer).setBigUint64(hashLength, BigInt(size), true);
  return bytes;
}

/** The hash is a view of the bytes. */
export function decodeTarget(bytes: Uint8Array): Digest {
  // Avoids a bigint, which would dominate the cost of decoding.
  let size = 0;
  for (let at = targetBytes - 1; at >= hashLength; at--) size = 256 * size + bytes[at]!;
  return toDigest(toHash(bytes.subarray(0, hashLength)), size);
}

/** The last byte marks a writer that records git-lfs objects in the metadata. 0.2.0 ignores it. */
export function encodeAlias(blob: Digest): Uint8Array {
  const bytes = new Uint8Array(targetBytes + 1);
  bytes.set(encodeTarget(blob));
  bytes[targetBytes] = 1;
  return bytes;
}

/** Whether the record is a 0.2.0 alias, whose blob may be a git-lfs object without a metadata row. */
export function isUnclassifiedAlias(record: Uint8Array): boolean {
  return record.length === targetBytes;
}

export function isAlias(record: Uint8Array): boolean {
  return record.length === targetBytes || record.length === targetBytes + 1;
}
