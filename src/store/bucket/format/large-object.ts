// A large blob is stored in an object by itself. This file defines that object's name and the log record that points to
// it. As for a large file of the local store, the record's payload is the checksum table or, if the object has
// zstd frames, the frame table.

import { type Digest, hashHex, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { NewRecord } from '../../../lib/log/record.js';

const [plainType, compressedType] = [9, 13];
const recordVersion = 1;
const sizesAt = hashLength;

export interface LargeObject {
  readonly digest: Digest;
  readonly name: string;
  /** The length of the object, if it is compressed. */
  readonly storedSize: number | undefined;
}

export const largeFolder = 'large/';

/** The size that a row gives for a large blob's record omits the object's name, which is shorter than this. */
export const largeNameBytesMax = 128;

/** Names are never reused, so a delayed delete request cannot hit a newer copy of the blob. */
export function largeObjectName(session: string, number: number, { hash }: Digest): string {
  return `${largeFolder}${session}/${number}-${hashHex(hash)}`;
}

export function largeObjectRecord({ digest, name, storedSize }: LargeObject, table: Uint8Array): NewRecord {
  const type = storedSize === undefined ? plainType : compressedType;
  const meta = Buffer.alloc(nameAt(type) + name.length);
  meta.set(digest.hash);
  meta.writeBigUInt64LE(BigInt(digest.size), sizesAt);
  if (storedSize !== undefined) meta.writeBigUInt64LE(BigInt(storedSize), sizesAt + 8);
  meta.write(name, nameAt(type), 'latin1');
  return { type, version: recordVersion, meta, payload: table };
}

/** The record's checksums must already have been verified. */
export function decodeLargeObjectRecord(record: Pick<NewRecord, 'type' | 'version' | 'meta'>): LargeObject {
  const { type, version, meta } = record;
  if ((type !== plainType && type !== compressedType) || version !== recordVersion || meta.length <= nameAt(type)) {
    throw new CairnError('corrupt', 'the record does not point to a large object');
  }
  const bytes = Buffer.from(meta.buffer, meta.byteOffset, meta.byteLength);
  return {
    digest: toDigest(toHash(new Uint8Array(meta.subarray(0, hashLength))), bytes.readBigUInt64LE(sizesAt)),
    name: bytes.toString('latin1', nameAt(type)),
    storedSize: type === compressedType ? Number(bytes.readBigUInt64LE(sizesAt + 8)) : undefined,
  };
}

/** The length of the object. */
export function largeObjectBytes({ digest, storedSize }: LargeObject): number {
  return storedSize ?? digest.size;
}

function nameAt(type: number): number {
  return sizesAt + (type === compressedType ? 16 : 8);
}
