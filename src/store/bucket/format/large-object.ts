// A large blob is stored in an object by itself. This file defines that object's name and the log record that points to
// it. As for a large file of the local store, the record's payload is the checksum table: one CRC-32 per block.

import { type Digest, hashHex, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { NewRecord } from '../../../lib/log/record.js';

const recordType = 9;
const recordVersion = 1;
const nameAt = hashLength + 8;

export const largeFolder = 'large/';

/** Names are never reused, so a delayed delete request cannot hit a newer copy of the blob. */
export function largeObjectName(session: string, number: number, { hash }: Digest): string {
  return `${largeFolder}${session}/${number}-${hashHex(hash)}`;
}

export function largeObjectRecord(digest: Digest, object: string, checksums: Uint8Array): NewRecord {
  const meta = Buffer.alloc(nameAt + object.length);
  meta.set(digest.hash);
  meta.writeBigUInt64LE(BigInt(digest.size), hashLength);
  meta.write(object, nameAt, 'latin1');
  return { type: recordType, version: recordVersion, meta, payload: checksums };
}

/** The record's checksums must already have been verified. */
export function decodeLargeObjectRecord({ type, version, meta }: Pick<NewRecord, 'type' | 'version' | 'meta'>): {
  readonly digest: Digest;
  readonly object: string;
} {
  if (type !== recordType || version !== recordVersion || meta.length <= nameAt) {
    throw new CairnError('corrupt', 'the record does not point to a large object');
  }
  const bytes = Buffer.from(meta.buffer, meta.byteOffset, meta.byteLength);
  const digest = toDigest(toHash(new Uint8Array(meta.subarray(0, hashLength))), bytes.readBigUInt64LE(hashLength));
  return { digest, object: bytes.toString('latin1', nameAt) };
}
