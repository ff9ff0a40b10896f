// Encodes the keys and values of the index (docs/reference/formats.md). Every value ends in a CRC-32 over its key and
// itself, because LevelDB does not verify table reads by default. The state value holds the number of rows and the sum
// of their checksums, so a full scan detects a lost or resurrected row. The usage value holds the totals, so that
// opening a store need not scan the rows.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { crc32 } from '../../../base/node/crc32.js';
import { readUint64, writeUint64 } from '../../../base/node/uint64.js';
import type { LogPosition } from '../../../lib/log/record.js';
import type { BlobRow } from './blob-table.js';
import { SegmentUsage } from './segment-usage.js';
import { encodings } from './table-slot.js';

const metaPrefix = 0x6d; // m
const rowPrefix = 0x72; // r

const rowKeyBytes = 1 + hashLength;
const valueBytes = 36;
const checksumOffset = 32;
const usageHeadBytes = 24;
/** The totals that follow the head, 8 bytes each, for each version of a usage value. */
const usageTotals = [
  [],
  ['keyRecords', 'keyRecordBytes'],
  ['keyRecords', 'keyRecordBytes', 'savedBytes', 'chunkBytes', 'chunked'],
] as const;
const usageEntryBytes = 12;

const version = 1;
const largeFlag = 1;
const damagedFlag = 2;
const collectableFlag = 4;
const keyRecordFlag = 8;
const movableFlag = 16;
const chunkFlag = 32;
const encodingShift = 6;
const positionFlag = 1;

export interface IndexState {
  readonly position: LogPosition | undefined;
  readonly count: number;
  /** Sum of the rows' checksums, modulo 2³². */
  readonly sum: number;
}

export const emptyState: IndexState = { position: undefined, count: 0, sum: 0 };

export const formatKey: Uint8Array = Buffer.from('m/format');
export const formatValue: Uint8Array = Buffer.from('cairn index 2');
export const stateKey: Uint8Array = Buffer.from('m/state');
export const usageKey: Uint8Array = Buffer.from('m/usage');

/** All keys are in this range, meta keys before rows. */
export const firstKey: Uint8Array = Uint8Array.of(metaPrefix);
export const keysEnd: Uint8Array = Uint8Array.of(rowPrefix + 1);
export const firstRowKey: Uint8Array = Uint8Array.of(rowPrefix);

export function isMetaKey(key: Uint8Array): boolean {
  return key[0] === metaPrefix;
}

export function encodeRowKey(hash: BlobHash): Uint8Array {
  const key = Buffer.allocUnsafe(rowKeyBytes);
  key[0] = rowPrefix;
  key.set(hash, 1);
  return key;
}

export function decodeRowKey(key: Uint8Array): BlobHash {
  if (key.length !== rowKeyBytes || key[0] !== rowPrefix) throw damaged('key');
  return toHash(new Uint8Array(key.subarray(1)));
}

export function encodeRow(key: Uint8Array, row: BlobRow): Uint8Array {
  assert(Number.isSafeInteger(row.size) && row.size >= 0, `${row.size} is not a valid size`);
  const value = Buffer.alloc(valueBytes);
  value[0] = version;
  const kind =
    (row.large ? largeFlag : 0) | (row.collectable ? collectableFlag : 0) | (row.keyRecord ? keyRecordFlag : 0);
  const form =
    (row.isMovable ? movableFlag : 0) |
    (row.collectable === 'chunk' ? chunkFlag : 0) |
    (encodings.indexOf(row.encoding) << encodingShift);
  value[1] = kind | form | (row.damaged ? damagedFlag : 0);
  value.writeUInt32LE(row.segment, 4);
  value.writeUInt32LE(row.offset, 8);
  // 12: u32, reserved for the time of last use
  writeUint64(value, 16, row.size);
  writeUint64(value, 24, row.storedSize ?? 0);
  return seal(key, value);
}

/** `corrupt` unless the value is one that `encodeRow` made for this key. */
export function decodeRow(key: Uint8Array, value: Uint8Array): BlobRow {
  const bytes = unseal(key, value);
  const flags = bytes[1]!;
  return {
    size: readUint64(bytes, 16),
    segment: bytes.readUInt32LE(4),
    offset: bytes.readUInt32LE(8),
    large: (flags & largeFlag) !== 0,
    damaged: (flags & damagedFlag) !== 0 || undefined,
    collectable: (flags & chunkFlag) !== 0 ? 'chunk' : (flags & collectableFlag) !== 0 || undefined,
    keyRecord: (flags & keyRecordFlag) !== 0 || undefined,
    encoding: encodings[flags >>> encodingShift],
    storedSize: readUint64(bytes, 24) || undefined,
    isMovable: (flags & movableFlag) !== 0 || undefined,
  };
}

/** The checksum at the end of a row's value, as it goes into the sum. */
export function rowChecksum(value: Uint8Array): number {
  if (value.length !== valueBytes) throw damaged('row');
  return asBuffer(value).readUInt32LE(checksumOffset);
}

export function encodeState(state: IndexState): Uint8Array {
  const value = Buffer.alloc(valueBytes);
  value[0] = version;
  value.writeUInt32LE(state.sum, 4);
  writeUint64(value, 8, state.count);
  if (state.position !== undefined) {
    value[1] = positionFlag;
    writeUint64(value, 16, state.position.segment);
    writeUint64(value, 24, state.position.offset);
  }
  return seal(stateKey, value);
}

export function decodeState(value: Uint8Array): IndexState {
  const bytes = unseal(stateKey, value);
  const hasPosition = (bytes[1]! & positionFlag) !== 0;
  return {
    position: hasPosition ? { segment: readUint64(bytes, 16), offset: readUint64(bytes, 24) } : undefined,
    count: readUint64(bytes, 8),
    sum: bytes.readUInt32LE(4),
  };
}

/** Tombstones are not counted. */
export function encodeUsage(usage: SegmentUsage, otherEntries: readonly Uint8Array[] = []): Uint8Array {
  const segments = usage.segmentIds().filter((id) => usage.blobBytes(id) > 0);
  const usageVersion = usageTotals.length;
  const totals = usageTotals[usageVersion - 1]!;
  const headBytes = usageHeadBytes + 8 * totals.length;
  const value = Buffer.alloc(headBytes + usageEntryBytes * segments.length);
  value[0] = usageVersion;
  value.writeUInt32LE(usage.damaged, 4);
  writeUint64(value, 8, usage.blobs);
  writeUint64(value, 16, usage.bytes);
  for (const [index, name] of totals.entries()) writeUint64(value, usageHeadBytes + 8 * index, usage[name]);
  for (const [index, id] of segments.entries()) {
    const at = headBytes + usageEntryBytes * index;
    value.writeUInt32LE(id, at);
    writeUint64(value, at + 4, usage.blobBytes(id));
  }
  return seal(usageKey, Buffer.concat([value, ...otherEntries, Buffer.alloc(4)]));
}

export function decodeUsage(value: Uint8Array): SegmentUsage {
  const usage = new SegmentUsage();
  const entries = addTotals(usage, value);
  for (let at = 0; at < entries.length; at += usageEntryBytes) {
    usage.addBlobBytes(entries.readUInt32LE(at), readUint64(entries, at + 4));
  }
  return usage;
}

/** Adds a change, which it consumes, to an encoded usage. Only copies the other segments, of which a bucket has very many. */
export function addToUsage(value: Uint8Array, change: SegmentUsage): Uint8Array {
  const entries = addTotals(change, value);
  const unchanged: Uint8Array[] = [];
  let start = 0;
  for (let at = 0; at < entries.length; at += usageEntryBytes) {
    const id = entries.readUInt32LE(at);
    if (change.blobBytes(id) === 0) continue;
    change.addBlobBytes(id, readUint64(entries, at + 4));
    if (at > start) unchanged.push(entries.subarray(start, at));
    start = at + usageEntryBytes;
  }
  return encodeUsage(change, [...unchanged, entries.subarray(start)]);
}

/** Returns the entries of the segments. */
function addTotals(usage: SegmentUsage, value: Uint8Array): Buffer {
  const usageVersion = usageTotals[value[0]! - 1] === undefined ? version : value[0]!;
  const totals = usageTotals[usageVersion - 1]!;
  const headBytes = usageHeadBytes + 8 * totals.length;
  if (value.length < headBytes + 4 || (value.length - headBytes - 4) % usageEntryBytes !== 0) throw damaged('sum');
  const bytes = unseal(usageKey, value, value.length, usageVersion);
  usage.damaged += bytes.readUInt32LE(4);
  usage.blobs += readUint64(bytes, 8);
  usage.bytes += readUint64(bytes, 16);
  for (const [index, name] of totals.entries()) usage[name] += readUint64(bytes, usageHeadBytes + 8 * index);
  return bytes.subarray(headBytes, -4);
}

/** Puts the checksum at the end of a value. */
function seal(key: Uint8Array, value: Buffer): Uint8Array {
  const end = value.length - 4;
  value.writeUInt32LE(crc32(value.subarray(0, end), crc32(key)), end);
  return value;
}

function unseal(key: Uint8Array, value: Uint8Array, length = valueBytes, expected = version): Buffer {
  const bytes = asBuffer(value);
  const end = length - 4;
  const whole = bytes.length === length && bytes.readUInt32LE(end) === crc32(bytes.subarray(0, end), crc32(key));
  if (!whole) throw damaged('value');
  if (bytes[0] !== expected) throw new CairnError('corrupt', `the index holds a value of version ${bytes[0]}`);
  return bytes;
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function damaged(what: string): CairnError {
  return new CairnError('corrupt', `the index holds a damaged ${what}`);
}
