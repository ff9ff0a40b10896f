// The record format (docs/reference/formats.md). A record is 8-byte aligned. Its head consists of a 16-byte header, the
// meta, and a CRC-32 per 64 KiB of payload; the payload and zero padding follow. The header's checksum covers the
// segment's salt, the record's offset and the rest of the head. So a record is valid only at its own offset in its own
// segment, and stored data can never be mistaken for a record.

import { assert, CairnError } from '../../base/errors.js';
import { crc32, crc32OfRange } from '../../base/node/crc32.js';
import { kib, mib } from '../../base/units.js';
import { blockCount, writeChecksums } from './block-checksums.js';

/** Largest metadata and largest payload of a log record. */
export const recordMetaBytesMax = 4 * kib;
export const recordPayloadBytesMax = 256 * mib;

export interface LogPosition {
  readonly segment: number;
  readonly offset: number;
}

export function isSamePosition(a: LogPosition, b: LogPosition): boolean {
  return a.segment === b.segment && a.offset === b.offset;
}

export function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.segment < b.segment || (a.segment === b.segment && a.offset < b.offset);
}

/** The location of a whole record, including its padding. */
export interface RecordPlace {
  readonly segment: number;
  readonly offset: number;
  readonly length: number;
}

export interface NewRecord {
  /** 1–255, chosen by the caller. */
  readonly type: number;
  /** 0–255, chosen by the caller. */
  readonly version: number;
  /** At most `recordMetaBytesMax`. Verified whenever the record is scanned or opened, without reading the payload. */
  readonly meta: Uint8Array;
  /** At most `recordPayloadBytesMax`. */
  readonly payload: Uint8Array;
}

export interface ScannedRecord {
  readonly place: RecordPlace;
  readonly type: number;
  readonly version: number;
  /** A copy that the receiver may keep. */
  readonly meta: Uint8Array;
  readonly payloadBytes: number;
}

export const recordAlignment = 8;
export const recordHeaderBytes = 16;
/** Most bytes before a record's payload. */
export const recordHeadBytesMax = recordHeaderBytes + recordMetaBytesMax + 4 * blockCount(recordPayloadBytesMax);

const magic = 0xca1e;

export interface RecordHeader {
  readonly type: number;
  readonly version: number;
  readonly metaBytes: number;
  readonly payloadBytes: number;
}

/** Bytes before the payload. */
export function recordHeadBytes(metaBytes: number, payloadBytes: number): number {
  return recordHeaderBytes + metaBytes + 4 * blockCount(payloadBytes);
}

/** Bytes of a whole record with its padding. */
export function recordBytes(metaBytes: number, payloadBytes: number): number {
  const unpadded = recordHeadBytes(metaBytes, payloadBytes) + payloadBytes;
  return Math.ceil(unpadded / recordAlignment) * recordAlignment;
}

/** Throws `too_large` when the meta or the payload exceeds the limits of the log. */
export function checkNewRecord(record: NewRecord): void {
  const { type, version, meta, payload } = record;
  assert(Number.isInteger(type) && type >= 1 && type <= 255, 'a record type is 1–255');
  assert(Number.isInteger(version) && version >= 0 && version <= 255, 'a record version is 0–255');
  if (meta.length > recordMetaBytesMax || payload.length > recordPayloadBytesMax) {
    throw new CairnError('too_large', `a record of ${meta.length} + ${payload.length} bytes is too large for the log`);
  }
}

/** Writes the head of a record into `target` at `at`. `offset` is the record's position in its segment. */
export function encodeRecordHead(
  target: DataView<ArrayBuffer>,
  at: number,
  record: NewRecord,
  saltChecksum: number,
  offset: number,
): void {
  const { type, version, meta, payload } = record;
  const bytes = new Uint8Array(target.buffer, target.byteOffset + at, recordHeadBytes(meta.length, payload.length));
  target.setUint16(at + 4, magic, true);
  target.setUint8(at + 6, type);
  target.setUint8(at + 7, version);
  target.setUint32(at + 8, meta.length, true);
  target.setUint32(at + 12, payload.length, true);
  bytes.set(meta, recordHeaderBytes);
  writeChecksums(payload, bytes, recordHeaderBytes + meta.length);
  target.setUint32(at, headChecksum(bytes, saltChecksum, offset), true);
}

/** Decodes a candidate header; undefined if its fields are invalid. Only `headIsValid` proves that it is a record. */
export function decodeRecordHeader(bytes: Uint8Array, at: number): RecordHeader | undefined {
  if (bytes.length - at < recordHeaderBytes) return undefined;
  if ((bytes[at + 4]! | (bytes[at + 5]! << 8)) !== magic) return undefined;
  const metaBytes = readUint32(bytes, at + 8);
  const payloadBytes = readUint32(bytes, at + 12);
  if (metaBytes > recordMetaBytesMax || payloadBytes > recordPayloadBytesMax) return undefined;
  return { type: bytes[at + 6]!, version: bytes[at + 7]!, metaBytes, payloadBytes };
}

/** Whether the bytes are the whole, undamaged head of a record of this segment at this offset. */
export function headIsValid(head: Uint8Array, saltChecksum: number, offset: number): boolean {
  return headChecksum(head, saltChecksum, offset) === readUint32(head, 0);
}

/** The initial value of all head checksums in a segment. */
export function checksumOfSalt(salt: Uint8Array): number {
  return crc32(salt);
}

const offsetBytes = new Uint8Array(8);
const offsetView = new DataView(offsetBytes.buffer);

/** Covers the offset, and then the head after its checksum field. */
function headChecksum(head: Uint8Array, saltChecksum: number, offset: number): number {
  offsetView.setUint32(0, offset % 2 ** 32, true);
  offsetView.setUint32(4, Math.floor(offset / 2 ** 32), true);
  return crc32OfRange(head, 4, head.length, crc32OfRange(offsetBytes, 0, offsetBytes.length, saltChecksum));
}

function readUint32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}
