// The target blob, with which every key record starts. A SHA-256 alias adds one byte, unless 0.2.0 wrote it.

import { type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';

export const targetBytes = hashLength + 8;

// These functions avoid bigints, views and `DataView`. Each would cost more than the rest, because V8 moves a short array
// off its heap when the array's buffer is used.

/** Returns `length` bytes that start with the target. */
export function encodeTarget({ hash, size }: Digest, length = targetBytes): Uint8Array {
  const bytes = new Uint8Array(length);
  bytes.set(hash);
  for (let at = hashLength, rest = size; rest > 0; at++, rest = Math.floor(rest / 256)) bytes[at] = rest % 256;
  return bytes;
}

export function decodeTarget(bytes: Uint8Array): Digest {
  const hash = new Uint8Array(hashLength);
  for (let at = 0; at < hashLength; at++) hash[at] = bytes[at]!;
  let size = 0;
  for (let at = targetBytes - 1; at >= hashLength; at--) size = 256 * size + bytes[at]!;
  return toDigest(toHash(hash), size);
}

/** The last byte marks a writer that records git-lfs objects in the metadata. */
export function encodeAlias(blob: Digest): Uint8Array {
  const bytes = encodeTarget(blob, targetBytes + 1);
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
