// Encodes and decodes the store's log records (docs/reference/formats.md). For each hash, the last blob record or
// tombstone wins. A quarantine record marks one copy of a blob as damaged and does not affect other copies. A key
// record is a small value under a key that its writer chose, and follows the same rules.

import { concatBytes } from '../../../base/bytes.js';
import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { Collectable } from '../../../base/store/blob-store.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { blockCount } from '../../../lib/log/block-checksums.js';
import { type LogPosition, type NewRecord, recordBytes, recordHeadBytes } from '../../../lib/log/record.js';
import { type BlobRow, roundStoredSize } from './table-slot.js';

/** Types 8, 9 and 13 occur only in a bucket. */
const recordType = {
  packedBlob: 1,
  largeBlob: 2,
  tombstone: 3,
  quarantine: 4,
  keyRecord: 6,
  compressedPackedBlob: 10,
  compressedLargeBlob: 11,
  chunkedBlob: 12,
} as const;

const recordVersion = 1;
/** The versions of a blob's record, from 1, differ only in how the blob is retained. */
const collectableByVersion = [undefined, true, 'chunk'] as const;
const noBytes = new Uint8Array(0);
const largeMetaBytes = hashLength + 8 + 8;
const compressedLargeMetaBytes = largeMetaBytes + 8;
const chunkedMetaBytes = hashLength + 8 + hashLength + 8;
const quarantineMetaBytes = hashLength + 8;
/** In the flags word of a large blob's meta: its file was not yet durable when the record was written. */
const unsyncedFlag = 1;
/** See `BlobRow.isMovable`. Older releases handed out paths without a record, and never set this flag. */
const movableFlag = 2;

/** Bytes per block in the frame table of a compressed large blob. */
export const frameEntryBytes = 12;

interface PlacedRecord {
  /** For a key record: its key and length. */
  readonly digest: Digest;
  readonly collectable: Collectable | undefined;
  readonly keyRecord?: true | undefined;
  /** The length of the frames, if the blob is compressed. */
  readonly storedSize?: number | undefined;
}

/** A record that a row can point to. */
export type PlacedBlob =
  | (PlacedRecord & {
      readonly kind: 'packed';
      /** If the blob is compressed: the offset of each frame in the payload. */
      readonly frameStarts?: readonly number[] | undefined;
    })
  | (PlacedRecord & LargeFileRecord & { readonly kind: 'large' })
  | (PlacedRecord & { readonly kind: 'chunked'; readonly manifest: Manifest });

export type BlobRecord =
  | PlacedBlob
  | { readonly kind: 'tombstone'; readonly hash: BlobHash }
  | { readonly kind: 'quarantine'; readonly hash: BlobHash; readonly copy: LogPosition };

export interface LargeFileRecord {
  /** Distinguishes the file from earlier copies of the same hash (u32). */
  readonly file: number;
  readonly unsynced: boolean;
  readonly collectable?: Collectable | undefined;
  readonly isMovable?: true | undefined;
  /** The length of the file, if it is compressed. */
  readonly storedSize?: number | undefined;
}

function versionOf(collectable: Collectable | undefined): number {
  return recordVersion + collectableByVersion.indexOf(collectable);
}

export function packedBlobRecord(hash: BlobHash, bytes: Uint8Array, collectable?: Collectable): NewRecord {
  return { type: recordType.packedBlob, version: versionOf(collectable), meta: hash, payload: bytes };
}

/** A record whose payload is the blob's frames, one for each block. */
export function compressedPackedRecord(
  digest: Digest,
  frames: readonly Uint8Array[],
  collectable: Collectable | undefined,
): NewRecord {
  const lengths = frames.map(({ length }) => length);
  return framesRecord(digest, concatBytes(frames), lengths, collectable);
}

/** Like `compressedPackedRecord`, for frames of these lengths that are already concatenated. */
export function framesRecord(
  { hash, size }: Digest,
  payload: Uint8Array,
  lengths: readonly number[],
  collectable: Collectable | undefined,
): NewRecord {
  const meta = new Uint8Array(hashLength + 4 * lengths.length);
  const view = viewOf(meta);
  meta.set(hash);
  view.setUint32(hashLength, size, true);
  for (let block = 1, start = 0; block < lengths.length; block++) {
    start += lengths[block - 1]!;
    view.setUint32(hashLength + 4 * block, start, true);
  }
  return { type: recordType.compressedPackedBlob, version: versionOf(collectable), meta, payload };
}

/** A record that points to a large blob's file. `table` is the file's checksum table or, if compressed, its frame table. */
export function largeBlobRecord(
  digest: Digest,
  { file, unsynced, collectable, isMovable, storedSize }: LargeFileRecord,
  table: Uint8Array,
): NewRecord {
  const meta = metaWith(digest, storedSize === undefined ? largeMetaBytes : compressedLargeMetaBytes);
  const view = viewOf(meta);
  view.setUint32(hashLength + 8, file, true);
  view.setUint32(hashLength + 12, (unsynced ? unsyncedFlag : 0) | (isMovable ? movableFlag : 0), true);
  if (storedSize !== undefined) view.setBigUint64(largeMetaBytes, BigInt(storedSize), true);
  const type = storedSize === undefined ? recordType.largeBlob : recordType.compressedLargeBlob;
  return { type, version: versionOf(collectable), meta, payload: table };
}

/** A record that says that the blob is the concatenation of a manifest's chunks. */
export function chunkedBlobRecord(digest: Digest, manifest: Manifest, collectable: Collectable | undefined): NewRecord {
  const meta = metaWith(digest, chunkedMetaBytes);
  meta.set(manifest.root, hashLength + 8);
  viewOf(meta).setBigUint64(2 * hashLength + 8, BigInt(manifest.chunkCount), true);
  return { type: recordType.chunkedBlob, version: versionOf(collectable), meta, payload: noBytes };
}

function metaWith({ hash, size }: Digest, metaBytes: number): Uint8Array {
  const meta = new Uint8Array(metaBytes);
  meta.set(hash);
  viewOf(meta).setBigUint64(hashLength, BigInt(size), true);
  return meta;
}

function viewOf(meta: Uint8Array): DataView {
  return new DataView(meta.buffer, meta.byteOffset, meta.byteLength);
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

interface RecordHead {
  readonly type: number;
  readonly version: number;
  readonly meta: Uint8Array;
  readonly payloadBytes: number;
}

/** Undefined for a record of a type or version this program does not know. `corrupt` when a known one has a wrong shape. */
export function decodeBlobRecord(record: RecordHead): BlobRecord | undefined {
  const { type, version, meta, payloadBytes } = record;
  const collectable = collectableByVersion[version - recordVersion];
  if (version !== recordVersion && collectable === undefined) return undefined;
  switch (type) {
    case recordType.packedBlob:
      expectMeta(meta, hashLength);
      return { kind: 'packed', digest: toDigest(hashOf(meta), payloadBytes), collectable };
    case recordType.compressedPackedBlob:
      return decodeCompressedPacked(record, collectable);
    case recordType.largeBlob:
    case recordType.compressedLargeBlob:
      return decodeLarge(record, collectable);
    case recordType.chunkedBlob:
      return decodeChunked(meta, collectable);
  }
  if (version !== recordVersion) return undefined;
  switch (type) {
    case recordType.keyRecord:
      expectMeta(meta, hashLength);
      return { kind: 'packed', digest: toDigest(hashOf(meta), payloadBytes), collectable, keyRecord: true };
    case recordType.tombstone:
      expectMeta(meta, hashLength);
      return { kind: 'tombstone', hash: hashOf(meta) };
    case recordType.quarantine:
      return decodeQuarantine(meta);
    default:
      return undefined;
  }
}

function decodeCompressedPacked({ meta, payloadBytes }: RecordHead, collectable: Collectable | undefined): BlobRecord {
  const view = viewOf(meta);
  const size = meta.length < hashLength + 4 ? 1 : view.getUint32(hashLength, true);
  expectMeta(meta, hashLength + 4 * blockCount(size));
  const frameStarts = [0];
  for (let at = hashLength + 4; at < meta.length; at += 4) frameStarts.push(view.getUint32(at, true));
  return { kind: 'packed', digest: toDigest(hashOf(meta), size), collectable, storedSize: payloadBytes, frameStarts };
}

function decodeLarge({ type, meta }: RecordHead, collectable: Collectable | undefined): BlobRecord {
  const isCompressed = type === recordType.compressedLargeBlob;
  expectMeta(meta, isCompressed ? compressedLargeMetaBytes : largeMetaBytes);
  const view = viewOf(meta);
  const flags = view.getUint32(hashLength + 12, true);
  return {
    kind: 'large',
    digest: digestIn(meta),
    collectable,
    file: view.getUint32(hashLength + 8, true),
    unsynced: (flags & unsyncedFlag) !== 0,
    isMovable: (flags & movableFlag) !== 0 || undefined,
    storedSize: isCompressed ? Number(view.getBigUint64(largeMetaBytes, true)) : undefined,
  };
}

function decodeChunked(meta: Uint8Array, collectable: Collectable | undefined): BlobRecord {
  expectMeta(meta, chunkedMetaBytes);
  const digest = digestIn(meta);
  const root = hashOf(meta.subarray(hashLength + 8));
  const chunkCount = Number(viewOf(meta).getBigUint64(2 * hashLength + 8, true));
  return { kind: 'chunked', digest, collectable, manifest: { root, bytes: digest.size, chunkCount } };
}

function digestIn(meta: Uint8Array): Digest {
  const size = Number(viewOf(meta).getBigUint64(hashLength, true));
  if (size > protocolLimits.blobBytesMax)
    throw new CairnError('corrupt', `a record has an invalid blob size of ${size} bytes`);
  return toDigest(hashOf(meta), size);
}

function decodeQuarantine(meta: Uint8Array): BlobRecord {
  expectMeta(meta, quarantineMetaBytes);
  const view = viewOf(meta);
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
  const { digest, kind, collectable, keyRecord, storedSize } = blob;
  const { size } = digest;
  return {
    size,
    segment,
    offset,
    large: kind === 'large',
    collectable,
    keyRecord,
    encoding: kind === 'chunked' ? kind : storedSize === undefined ? undefined : 'compressed',
    storedSize: storedSize === undefined ? undefined : roundStoredSize(size, storedSize),
    isMovable: blob.kind === 'large' ? blob.isMovable : undefined,
  };
}

/** Copied, so that a retained hash does not pin a read buffer. */
function hashOf(meta: Uint8Array): BlobHash {
  return toHash(meta.slice(0, hashLength));
}

/** Bytes a blob takes up in the log, from its row alone. Slightly more for a compressed record of several blocks. */
export function blobRecordBytes(row: Pick<BlobRow, 'size' | 'large' | 'encoding' | 'storedSize'>): number {
  const { size, large, encoding, storedSize } = row;
  if (encoding === 'chunked') return recordBytes(chunkedMetaBytes, 0);
  const blocks = blockCount(size);
  if (storedSize === undefined) return large ? recordBytes(largeMetaBytes, 4 * blocks) : recordBytes(hashLength, size);
  return large
    ? recordBytes(compressedLargeMetaBytes, frameEntryBytes * blocks)
    : recordBytes(hashLength + 4 * blocks, storedSize);
}

/** The bytes before the payload in the record of a packed blob, from its row alone. */
export function packedHeadBytes({ size, storedSize }: Pick<BlobRow, 'size' | 'storedSize'>): number {
  return recordHeadBytes(hashLength + (storedSize === undefined ? 0 : 4 * blockCount(size)), storedSize ?? size);
}

export const tombstoneRecordBytes = (): number => recordBytes(hashLength, 0);
export const quarantineRecordBytes = (): number => recordBytes(quarantineMetaBytes, 0);
