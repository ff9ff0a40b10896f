// Blobs that have an object of their own: its name, and the record of the log that refers to it. The record's payload is the
// object's checksum table, one CRC-32 for each block, as for a file of a large blob.

import { type Digest, hashHex, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { NewRecord } from '../../../lib/log/record.js';

const recordType = 9;
const recordVersion = 1;
const nameAt = hashLength + 8;

export const largeFolder = 'large/';

/** Names are never used twice: a late request to delete the one must not hit the other. */
export function ownObjectName(session: string, number: number, { hash }: Digest): string {
  return `${largeFolder}${session}/${number}-${hashHex(hash)}`;
}

export function ownObjectRecord(digest: Digest, object: string, checksums: Uint8Array): NewRecord {
  const meta = Buffer.alloc(nameAt + object.length);
  meta.set(digest.hash);
  meta.writeBigUInt64LE(BigInt(digest.size), hashLength);
  meta.write(object, nameAt, 'latin1');
  return { type: recordType, version: recordVersion, meta, payload: checksums };
}

/** The record must have been opened, so that it is whole. */
export function decodeOwnObject({ type, version, meta }: Pick<NewRecord, 'type' | 'version' | 'meta'>): {
  readonly digest: Digest;
  readonly object: string;
} {
  if (type !== recordType || version !== recordVersion || meta.length <= nameAt) {
    throw new CairnError('corrupt', 'a record refers to no object');
  }
  const bytes = Buffer.from(meta.buffer, meta.byteOffset, meta.byteLength);
  const digest = toDigest(toHash(new Uint8Array(meta.subarray(0, hashLength))), bytes.readBigUInt64LE(hashLength));
  return { digest, object: bytes.toString('latin1', nameAt) };
}
