// Encodes and decodes the store's log records (docs/reference/formats.md). For each hash, the last blob record or
// tombstone wins. A quarantine record marks one copy of a blob as damaged and does not affect other copies. A key
// record is a small value under a key that its writer chose, and follows the same rules.

import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { type LogPosition, type NewRecord, recordBytes } from '../../../lib/log/record.js';
import type { BlobRow } from './table-slot.js';

const recordType = { packedBlob: 1, largeBlob: 2, tombstone: 3, quarantine: 4, keyRecord: 6 } as const;

const recordVersion = 1;
/** The record version that marks a collectable blob. The layout is the same. */
const collectableVersion = 2;
const noBytes = new Uint8Array(0);
const largeMetaBytes = hashLength + 8 + 8;
const quarantineMetaBytes = hashLength + 8;
/** In the flags word of a large blob's meta: its file was not yet durable when the record was written. */
const unsyncedFlag = 1;

export type BlobRecord =
  | {
      readonly kind: 'packed';
      /** For a key record: its key and length. */
      readonly digest: Digest;
      readonly collectable: true | undefined;
      readonly keyRecord: true | undefined;
    }
  | {
      readonly kind: 'large';
      readonly digest: Digest;
      readonly collectable: true | undefined;
      readonly keyRecord?: undefined;
      readonly file: number;
      readonly unsynced: boolean;
    }
  | { readonly kind: 'tombstone'; readonly hash: BlobHash }
  | { readonly kind: 'quarantine'; readonly hash: BlobHash; readonly copy: LogPosition };

/** A record that a row can point to. */
export type PlacedBlob = Extract<BlobRecord, { readonly digest: Digest }>;

export function packedBlobRecord(hash: BlobHash, bytes: Uint8Array, collectable?: true): NewRecord {
  return {
    type: recordType.packedBlob,
    version: collectable ? collectableVersion : recordVersion,
    meta: hash,
    payload: bytes,
  };
}

/**
 * A record that points to a large blob's file. The payload is the file's checksum table: one CRC-32 per block. `file`
 * (u32) distinguishes the file from earlier copies of the same hash.
 */
export function largeBlobRecord(
  digest: Digest,
  {
    file,
    unsynced,
    collectable,
  }: { readonly file: number; readonly unsynced: boolean; readonly collectable?: true | undefined },
  checksums: Uint8Array,
): NewRecord {
  const meta = new Uint8Array(largeMetaBytes);
  const view = new DataView(meta.buffer);
  meta.set(digest.hash);
  view.setBigUint64(hashLength, BigInt(digest.size), true);
  view.setUint32(hashLength + 8, file, true);
  view.setUint32(hashLength + 12, unsynced ? unsyncedFlag : 0, true);
  return {
    type: recordType.largeBlob,
    version: collectable ? collectableVersion : recordVersion,
    meta,
    payload: checksums,
  };
}

export function encodeKeyRecord(key: BlobHash, bytes: Uint8Array): NewRecord {
  return { type: recordType.keyRecord, version: recordVersion, meta: key, payload: bytes };
}

export function tombstoneRecord(hash: BlobHash): NewRecord {
  return { type: recordType.tombstone, version: recordVersion, meta: hash, payload: noBytes };
}

/** `copy` is the location of the damaged record. Copies stored later are not affected. */
export function quarantineRecord(hash: BlobHash, copy: LogPosition): NewRecord {
  const meta = new Uint8Array(quarantineMetaBytes);
  const view = new DataView(meta.buffer);
  meta.set(hash);
  view.setUint32(hashLength, copy.segment, true);
  view.setUint32(hashLength + 4, copy.offset, true);
  return { type: recordType.quarantine, version: recordVersion, meta, payload: noBytes };
}

/** Undefined for a record of a type or version this program does not know. `corrupt` when a known one has a wrong shape. */
export function decodeBlobRecord(record: {
  readonly type: number;
  readonly version: number;
  readonly meta: Uint8Array;
  readonly payloadBytes: number;
}): BlobRecord | undefined {
  const collectable = record.version === collectableVersion || undefined;
  const isBlob = record.type === recordType.packedBlob || record.type === recordType.largeBlob;
  if (record.version !== recordVersion && !(collectable && isBlob)) return undefined;
  switch (record.type) {
    case recordType.packedBlob:
    case recordType.keyRecord: {
      expectMeta(record.meta, hashLength);
      const keyRecord = record.type === recordType.keyRecord || undefined;
      return { kind: 'packed', digest: toDigest(hashOf(record.meta), record.payloadBytes), collectable, keyRecord };
    }
    case recordType.largeBlob:
      return decodeLarge(record.meta, collectable);
    case recordType.tombstone:
      expectMeta(record.meta, hashLength);
      return { kind: 'tombstone', hash: hashOf(record.meta) };
    case recordType.quarantine:
      return decodeQuarantine(record.meta);
    default:
      return undefined;
  }
}

function decodeLarge(meta: Uint8Array, collectable: true | undefined): BlobRecord {
  expectMeta(meta, largeMetaBytes);
  const view = new DataView(meta.buffer, meta.byteOffset, meta.byteLength);
  const size = Number(view.getBigUint64(hashLength, true));
  if (size > limits.blobBytesMax) throw new CairnError('corrupt', `a record has an invalid blob size of ${size} bytes`);
  return {
    kind: 'large',
    digest: toDigest(hashOf(meta), size),
    collectable,
    file: view.getUint32(hashLength + 8, true),
    unsynced: (view.getUint32(hashLength + 12, true) & unsyncedFlag) !== 0,
  };
}

function decodeQuarantine(meta: Uint8Array): BlobRecord {
  expectMeta(meta, quarantineMetaBytes);
  const view = new DataView(meta.buffer, meta.byteOffset, meta.byteLength);
  const copy = { segment: view.getUint32(hashLength, true), offset: view.getUint32(hashLength + 4, true) };
  return { kind: 'quarantine', hash: hashOf(meta), copy };
}

function expectMeta(meta: Uint8Array, length: number): void {
  if (meta.length !== length) {
    throw new CairnError('corrupt', `a record's meta has ${meta.length} bytes instead of ${length}`);
  }
}

/** The row for a blob or key record at this location. */
export function rowOf(blob: PlacedBlob, { segment, offset }: LogPosition): BlobRow {
  const { digest, kind, collectable, keyRecord } = blob;
  return { size: digest.size, segment, offset, large: kind === 'large', collectable, keyRecord };
}

/** Copied, so that a retained hash does not pin a read buffer. */
function hashOf(meta: Uint8Array): BlobHash {
  return toHash(meta.slice(0, hashLength));
}

function checksumTableBytes(size: number): number {
  return 4 * Math.ceil(size / limits.blockBytes);
}

/** Bytes a blob takes up in the log, from its row alone. */
export function blobRecordBytes(row: { readonly size: number; readonly large: boolean }): number {
  return row.large ? recordBytes(largeMetaBytes, checksumTableBytes(row.size)) : recordBytes(hashLength, row.size);
}

export const tombstoneRecordBytes = (): number => recordBytes(hashLength, 0);
export const quarantineRecordBytes = (): number => recordBytes(quarantineMetaBytes, 0);
