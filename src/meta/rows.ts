// The row encoding of the metadata's MVCC store (see docs/reference/formats.md). Each live key has a head row. Each put
// or delete has a version row, sorted by key and then newest first. Each revision has change rows, in key order. Every
// value ends with a CRC-32 of the row's key and value, because LevelDB does not verify reads by default.

import { type CairnError, damagedContent } from '../base/errors.js';
import { crc32OfRange } from '../base/node/crc32.js';
import { readUint64, writeUint64 } from '../base/node/uint64.js';
import type { KeySpan } from './keys.js';

const changePrefix = 0x63; // c
const headPrefix = 0x68; // h
const versionPrefix = 0x76; // v

const format = 1;
const deletedFlag = 1;

/** The fixed header of every row: format, flags and three numbers, not all of which every row kind uses. */
const fieldsBytes = 26;
const checksumBytes = 4;
const revisionBytes = 8;
const changeKeyBytes = 13;
const half = 2 ** 32;
const revisionEnd = 2n ** 64n - 1n;

/** The half-open row range [gte, lt). */
export interface RowBounds {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
}

/** The metadata of a live key, without its value. */
export interface KeyHead {
  readonly createRevision: number;
  readonly revision: number;
  readonly version: number;
}

/** The record of one put or delete. For a delete, only `deleted` is meaningful. */
export interface KeyVersion {
  readonly deleted: boolean;
  readonly createRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
}

/** One put or delete, as its revision lists it. */
export interface KeyChange {
  readonly deleted: boolean;
  /** Revision of the put that this change replaced; 0 if there was no such key. */
  readonly previous: number;
  readonly key: Uint8Array;
}

export interface StateRow {
  readonly revision: number;
  /** Revisions before this one cannot be read. */
  readonly compacted: number;
  /** Index of the last entry that was applied. */
  readonly appliedIndex: number;
}

export const formatKey: Uint8Array = Buffer.from('m/format');
export const formatValue: Uint8Array = Buffer.from('cairn metadata 1');
export const stateKey: Uint8Array = Buffer.from('m/state');
export const sweptKey: Uint8Array = Buffer.from('m/swept');

export function headKey(key: Uint8Array): Uint8Array {
  return prefixed(headPrefix, key);
}

export function isHeadKey(rowKey: Uint8Array): boolean {
  return rowKey[0] === headPrefix;
}

export function keyOfHead(rowKey: Uint8Array): Uint8Array {
  return new Uint8Array(rowKey.subarray(1));
}

export function headBounds({ start, end }: KeySpan): RowBounds {
  return { gte: prefixed(headPrefix, start), lt: end ? prefixed(headPrefix, end) : Uint8Array.of(headPrefix + 1) };
}

/** The escaped key, two zero bytes, and the inverted revision, so that newer versions sort first. */
export function versionKey(key: Uint8Array, revision: number): Uint8Array {
  const rowKey = prefixed(versionPrefix, escaped(key), 2 + revisionBytes);
  const at = rowKey.length - revisionBytes;
  rowKey.writeUInt16BE(0, at - 2);
  rowKey.writeInt32BE(~Math.floor(revision / half), at);
  rowKey.writeInt32BE(~revision, at + 4);
  return rowKey;
}

export function keyOfVersion(rowKey: Uint8Array): { key: Uint8Array; revision: number } {
  const end = rowKey.length - revisionBytes - 2;
  if (end < 1) throw damaged('key');
  const key = new Uint8Array(end - 1);
  let length = 0;
  for (let i = 1; i < end; i++) {
    key[length++] = rowKey[i]!;
    if (rowKey[i] === 0) i += 1;
  }
  return { key: key.subarray(0, length), revision: Number(revisionEnd - asBuffer(rowKey).readBigUInt64BE(end + 2)) };
}

export function versionBounds({ start, end }: KeySpan): RowBounds {
  const lt = end ? prefixed(versionPrefix, escaped(end)) : Uint8Array.of(versionPrefix + 1);
  return { gte: prefixed(versionPrefix, escaped(start)), lt };
}

export function versionsUpTo(key: Uint8Array, revision: number): RowBounds {
  // No revision is 0, so this bound sorts after all of them.
  return { gte: versionKey(key, revision), lt: versionKey(key, 0) };
}

export function changeKey(revision: number, index: number): Uint8Array {
  const rowKey = Buffer.allocUnsafe(changeKeyBytes);
  rowKey[0] = changePrefix;
  rowKey.writeUInt32BE(Math.floor(revision / half), 1);
  rowKey.writeUInt32BE(revision >>> 0, 5);
  rowKey.writeUInt32BE(index, 1 + revisionBytes);
  return rowKey;
}

export function revisionOfChange(rowKey: Uint8Array): number {
  if (rowKey.length !== changeKeyBytes) throw damaged('key');
  return Number(asBuffer(rowKey).readBigUInt64BE(1));
}

/** The changes from revision `from`, included, to `to`, excluded. */
export function changeBounds(from: number, to: number): RowBounds {
  return { gte: changeKey(from, 0), lt: changeKey(to, 0) };
}

export function encodeHead(rowKey: Uint8Array, head: KeyHead): Uint8Array {
  return encode(rowKey, { a: head.createRevision, b: head.revision, c: head.version });
}

export function decodeHead(rowKey: Uint8Array, row: Uint8Array): KeyHead {
  const { a, b, c } = decode(rowKey, row);
  return { createRevision: a, revision: b, version: c };
}

export function encodeVersion(rowKey: Uint8Array, { deleted, createRevision, version, value }: KeyVersion): Uint8Array {
  return encode(rowKey, { deleted, a: createRevision, b: version, tail: value });
}

export function decodeVersion(rowKey: Uint8Array, row: Uint8Array): KeyVersion {
  const { deleted, a, b, tail } = decode(rowKey, row);
  return { deleted, createRevision: a, version: b, value: tail };
}

export function encodeChange(rowKey: Uint8Array, { deleted, previous, key }: KeyChange): Uint8Array {
  return encode(rowKey, { deleted, a: previous, tail: key });
}

export function decodeChange(rowKey: Uint8Array, row: Uint8Array): KeyChange {
  const { deleted, a, tail } = decode(rowKey, row);
  return { deleted, previous: a, key: tail };
}

export function encodeState({ revision, compacted, appliedIndex }: StateRow): Uint8Array {
  return encode(stateKey, { a: revision, b: compacted, c: appliedIndex });
}

export function decodeState(row: Uint8Array): StateRow {
  const { a, b, c } = decode(stateKey, row);
  return { revision: a, compacted: b, appliedIndex: c };
}

/** `revision`: the last one whose superseded versions have been removed. */
export function encodeSwept(revision: number): Uint8Array {
  return encode(sweptKey, { a: revision });
}

export function decodeSwept(row: Uint8Array): number {
  return decode(sweptKey, row).a;
}

interface Fields {
  readonly deleted?: boolean;
  readonly a?: number;
  readonly b?: number;
  readonly c?: number;
  readonly tail?: Uint8Array;
}

const noBytes = new Uint8Array(0);

function encode(rowKey: Uint8Array, { deleted = false, a = 0, b = 0, c = 0, tail = noBytes }: Fields): Uint8Array {
  const row = Buffer.allocUnsafe(fieldsBytes + tail.length + checksumBytes);
  row[0] = format;
  row[1] = deleted ? deletedFlag : 0;
  writeUint64(row, 2, a);
  writeUint64(row, 10, b);
  writeUint64(row, 18, c);
  row.set(tail, fieldsBytes);
  const end = row.length - checksumBytes;
  row.writeUInt32LE(checksum(rowKey, row, end), end);
  return row;
}

/** Throws `corrupt` unless the bytes are those that `encode` made for this key. */
function decode(rowKey: Uint8Array, row: Uint8Array): Required<Fields> {
  const bytes = asBuffer(row);
  const end = bytes.length - checksumBytes;
  if (end < fieldsBytes || bytes.readUInt32LE(end) !== checksum(rowKey, bytes, end)) {
    throw damaged('row');
  }
  if (bytes[0] !== format) throw damagedContent(`a metadata row has unknown format ${bytes[0]}`);
  return {
    deleted: (bytes[1]! & deletedFlag) !== 0,
    a: readUint64(bytes, 2),
    b: readUint64(bytes, 10),
    c: readUint64(bytes, 18),
    tail: row.slice(fieldsBytes, end),
  };
}

function checksum(rowKey: Uint8Array, row: Uint8Array, end: number): number {
  return crc32OfRange(row, 0, end, crc32OfRange(rowKey, 0, rowKey.length));
}

/** Escapes each zero byte as 0x00 0xff. This preserves the order, and lets two zeros terminate the key. */
function escaped(key: Uint8Array): Uint8Array {
  if (!key.includes(0)) return key;
  return Uint8Array.from([...key].flatMap((byte) => (byte === 0 ? [0, 0xff] : [byte])));
}

/** Allocates from Node's pool, which LevelDB reads without a copy. The caller fills the `suffixBytes` after the key. */
function prefixed(prefix: number, key: Uint8Array, suffixBytes = 0): Buffer {
  const rowKey = Buffer.allocUnsafe(1 + key.length + suffixBytes);
  rowKey[0] = prefix;
  rowKey.set(key, 1);
  return rowKey;
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function damaged(what: string): CairnError {
  return damagedContent(`the metadata holds a damaged ${what}`);
}
