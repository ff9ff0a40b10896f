// What every note begins with: the blob that it leads to. A SHA-256 alias has one more byte, or none if 0.2.0 wrote it.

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
  // Without a bigint, which would cost more than all the rest.
  let size = 0;
  for (let at = targetBytes - 1; at >= hashLength; at--) size = 256 * size + bytes[at]!;
  return toDigest(toHash(bytes.subarray(0, hashLength)), size);
}

/** The last byte says that the writer records git-lfs objects in the metadata. 0.2.0 ignores it. */
export function encodeAlias(blob: Digest): Uint8Array {
  const bytes = new Uint8Array(targetBytes + 1);
  bytes.set(encodeTarget(blob));
  bytes[targetBytes] = 1;
  return bytes;
}

/** Whether the note is an alias whose blob may be a git-lfs object that no row records. */
export function isUnclassifiedAlias(note: Uint8Array): boolean {
  return note.length === targetBytes;
}

export function isAlias(note: Uint8Array): boolean {
  return note.length === targetBytes || note.length === targetBytes + 1;
}
