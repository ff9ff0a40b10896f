// The layout of a row in the twelve words of a table slot, and the probing. Shared by the table and its readers in
// other threads.

import { type BlobHash, hashLength, toHash } from '../../../base/digest.js';
import type { Collectable, StatOptions } from '../../../base/store/blob-store.js';

/** How a blob is stored, if not plain. `incompressible` is plain too: it is a hint, which no record has. */
export type Encoding = 'incompressible' | 'compressed' | 'chunked';

/** A blob's entry in the index: its size, its flags and the location of its log record. */
export interface BlobRow {
  /** Length of the blob in bytes, below 2⁴¹. */
  readonly size: number;
  /** Segment of the log, below 2³². */
  readonly segment: number;
  /** Byte in the segment where the record begins, below 2³². */
  readonly offset: number;
  /** The record only points to the blob, whose bytes are in a separate file. */
  readonly large: boolean;
  /** The blob counts as missing, but its intact blocks can be read. */
  readonly damaged?: true | undefined;
  /** GC deletes the blob once it is unreachable. */
  readonly collectable?: Collectable | undefined;
  /** The row belongs to a key record, and its hash is the key. */
  readonly keyRecord?: true | undefined;
  readonly encoding?: Encoding | undefined;
  /** The length of a compressed blob's frames, as `roundStoredSize` returns it. */
  readonly storedSize?: number | undefined;
  /** No program knows the path of the blob's plain file, so the store may replace that file. */
  readonly isMovable?: true | undefined;
}

const shardBits = 10;
const slotFractionBits = 32 - shardBits;
const slotFractionMask = 2 ** slotFractionBits - 1;
const slotFractionUnit = 2 ** -slotFractionBits;

export const shardCount = 2 ** shardBits;
export const slotBytes = 48;

export const wordsPerSlot = slotBytes / 4;
export const hashWords = hashLength / 4;

// Words of a slot after the 8 of the hash: size (low 32 bits); size (high 9 bits) and flags above them; segment; offset.
const sizeWord = 8;
const flagsWord = 9;
export const segmentWord = 10;
const offsetWord = 11;
export const sizeEnd = 2 ** 41;
const sizeHighMask = 0x1ff;
const largeFlag = 1 << 16;
const usedFlag = 1 << 17;
const damagedFlag = 1 << 18;
const collectableFlag = 1 << 19;
const keyRecordFlag = 1 << 20;
const movableFlag = 1 << 21;
const chunkFlag = 1 << 22;
const encodingShift = 23;
/** The stored size, in units, has 14 bits: the lower seven from bit 9, and the others from bit 25. */
const [storedLowShift, storedHighShift, storedHalfBits] = [9, 25, 7];
const storedHalfMask = 2 ** storedHalfBits - 1;

/** By their number in a slot and in the index. */
export const encodings: readonly (Encoding | undefined)[] = [undefined, 'incompressible', 'compressed', 'chunked'];

export const uint32End = 2 ** 32;

export function mixHash(hash: Uint8Array, multiplierA: number, multiplierB: number): number {
  return (Math.imul(lowWord(hash, 24), multiplierA) + Math.imul(lowWord(hash, 28), multiplierB)) >>> 0;
}

export function shardOfMix(mixed: number): number {
  return mixed >>> slotFractionBits;
}

/** The rows in consecutive slots, all of which must be in use. */
export function decodeSlots(words: Uint32Array): { hash: BlobHash; row: BlobRow }[] {
  const rows: { hash: BlobHash; row: BlobRow }[] = [];
  for (let at = 0; at + wordsPerSlot <= words.length; at += wordsPerSlot) {
    rows.push({ hash: readHash(words, at), row: readRow(words, at) });
  }
  return rows;
}

/** The slot of a hash, or the complement of the empty slot it would take. */
export function findSlot(words: Uint32Array, mixed: number, hash: Uint8Array): number {
  if (words.length === 0) return -1;
  const word6 = lowWord(hash, 24);
  const word7 = lowWord(hash, 28);
  let at = homeOf(words, mixed);
  // There is always an empty slot, but bound the loop: a run that another thread is changing may seem endless.
  for (let left = words.length; left > 0 && isUsed(words, at); left -= wordsPerSlot) {
    if (words[at + 7] === word7 && words[at + 6] === word6 && holdsRest(words, at, hash)) return at;
    at = nextSlot(words, at);
  }
  return ~at;
}

function holdsRest(words: Uint32Array, at: number, hash: Uint8Array): boolean {
  for (let i = 0; i < hashWords - 2; i++) if (words[at + i] !== lowWord(hash, 4 * i)) return false;
  return true;
}

/** The home slot, where probing starts. The mixed hash's top bits choose the shard, and the rest the slot. */
export function homeOf(words: Uint32Array, mixed: number): number {
  const capacity = words.length / wordsPerSlot;
  return Math.floor((mixed & slotFractionMask) * capacity * slotFractionUnit) * wordsPerSlot;
}

/**
 * Reads the first two cache lines of a search. A loop of these calls lets the processor overlap its cache misses. The
 * caller must store the result, or the compiler drops the reads.
 */
export function touchSlots(words: Uint32Array, mixed: number): number {
  const at = homeOf(words, mixed);
  return at + flagsWord + 16 < words.length ? words[at + flagsWord]! | words[at + flagsWord + 16]! : 0;
}

export function nextSlot(words: Uint32Array, at: number): number {
  const next = at + wordsPerSlot;
  return next === words.length ? 0 : next;
}

export function isUsed(words: Uint32Array, at: number): boolean {
  return (words[at + flagsWord]! & usedFlag) !== 0;
}

/** Whether a used slot is that of a large blob which is not known to be damaged. */
export function isIntactLarge(words: Uint32Array, at: number): boolean {
  return (words[at + flagsWord]! & (largeFlag | damagedFlag)) === largeFlag;
}

/** Whether the blob is in a file, or in chunks that may be. */
export function usesFiles(row: BlobRow | undefined): row is BlobRow {
  return row?.large === true || row?.encoding === 'chunked';
}

export function hasFlags(words: Uint32Array, at: number, flags: number): boolean {
  return (words[at + flagsWord]! & flags) !== 0;
}

/** The flags of rows that `stat` must report as absent. */
export function hiddenFlags({ intent, withoutChunks }: StatOptions): number {
  return damagedFlag | keyRecordFlag | (intent === 'keep' ? collectableFlag : 0) | (withoutChunks ? chunkFlag : 0);
}

/** Hides the rows of key records from blob lookups. */
export function unlessKeyRecord(row: BlobRow | undefined): BlobRow | undefined {
  return row?.keyRecord ? undefined : row;
}

/** Whether `stat` must report the row as absent. */
export function isHidden(row: BlobRow, { intent, withoutChunks }: StatOptions): boolean {
  if (withoutChunks && row.collectable === 'chunk') return true;
  return row.damaged === true || row.keyRecord === true || (intent === 'keep' && row.collectable !== undefined);
}

export function copySlot(source: Uint32Array, from: number, target: Uint32Array, to: number): void {
  for (let i = 0; i < wordsPerSlot; i++) target[to + i] = source[from + i]!;
}

export function readSize(words: Uint32Array, at: number): number {
  return words[at + sizeWord]! + (words[at + flagsWord]! & sizeHighMask) * uint32End;
}

export function readRow(words: Uint32Array, at: number): BlobRow {
  const flags = words[at + flagsWord]!;
  const size = readSize(words, at);
  const units = ((flags >>> storedLowShift) & storedHalfMask) | ((flags >>> storedHighShift) << storedHalfBits);
  return {
    size,
    segment: words[at + segmentWord]!,
    offset: words[at + offsetWord]!,
    large: (flags & largeFlag) !== 0,
    damaged: (flags & damagedFlag) !== 0 || undefined,
    collectable: (flags & chunkFlag) !== 0 ? 'chunk' : (flags & collectableFlag) !== 0 || undefined,
    keyRecord: (flags & keyRecordFlag) !== 0 || undefined,
    encoding: encodings[(flags >>> encodingShift) & 3],
    storedSize: units === 0 ? undefined : units * storedUnit(size),
    isMovable: (flags & movableFlag) !== 0 || undefined,
  };
}

/** Writes everything but the hash, and marks the slot as used. */
export function writeRow(words: Uint32Array, at: number, row: BlobRow): void {
  const units = row.storedSize === undefined ? 0 : row.storedSize / storedUnit(row.size);
  words[at + sizeWord] = row.size;
  words[at + flagsWord] =
    Math.floor(row.size / uint32End) |
    usedFlag |
    (row.large ? largeFlag : 0) |
    (row.damaged ? damagedFlag : 0) |
    (row.collectable ? collectableFlag : 0) |
    (row.collectable === 'chunk' ? chunkFlag : 0) |
    (row.keyRecord ? keyRecordFlag : 0) |
    (row.isMovable ? movableFlag : 0) |
    (encodings.indexOf(row.encoding) << encodingShift) |
    ((units & storedHalfMask) << storedLowShift) |
    ((units >>> storedHalfBits) << storedHighShift);
  words[at + segmentWord] = row.segment;
  words[at + offsetWord] = row.offset;
}

/**
 * Rounds the stored size of a compressed blob up to what a slot can hold: a multiple of 4 bytes for a blob of up to
 * 64 KiB, which does not change the length of its padded record, and of about a ten-thousandth of a larger blob.
 */
export function roundStoredSize(size: number, storedSize: number): number {
  const unit = storedUnit(size);
  return unit * Math.ceil(storedSize / unit);
}

/** The unit in which the stored size of a blob of this size is recorded. */
export function storedUnit(size: number): number {
  let unit = 4;
  while (unit * 2 ** (2 * storedHalfBits) < size) unit *= 2;
  return unit;
}

/** The bytes that the blob itself takes: none if it consists of chunks. */
export function storedSizeOf(row: BlobRow): number {
  return row.encoding === 'chunked' ? 0 : (row.storedSize ?? row.size);
}

export function isPlainFile({ large, encoding }: BlobRow): boolean {
  return large && encoding !== 'compressed';
}

/** Whether a program may rely on the blob's file. That includes every file that an older release wrote. */
export function isPathKnown(row: BlobRow): boolean {
  return isPlainFile(row) && !row.isMovable;
}

export function readHash(words: Uint32Array, at: number): BlobHash {
  const hash = new Uint8Array(hashLength);
  // A `DataView` would move the bytes out of V8's heap, which costs more than the copy.
  for (let i = 0; i < hashLength; i++) hash[i] = words[at + (i >> 2)]! >>> (8 * (i & 3));
  return toHash(hash);
}

/** Four bytes as a little-endian number. */
export function lowWord(bytes: Uint8Array, offset: number): number {
  return (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>> 0;
}
