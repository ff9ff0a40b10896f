// Opens a blob at the location in its row, in any stored form, and reads it through the read cache. Every read verifies
// the checksums of the blocks it touches. On a mismatch it refetches from the bucket; only a second failure counts as
// damage.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { storeLimits } from '../../base/limits/store.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle, BlobStore, Prefetch } from '../../base/store/blob-store.js';
import { kib } from '../../base/units.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { RecordReader } from '../../lib/log/record-reader.js';
import { ChunkedBlob } from '../cas/encoding/chunked-blob.js';
import { CompressedBlob } from '../cas/encoding/compressed-blob.js';
import type { ChunkSource } from '../cas/encoding/encodable-store.js';
import { FileFrames, packedFrames } from '../cas/encoding/stored-frames.js';
import { type BlobContent, type DamageReporter, LocalHandle } from '../cas/files/blob-handles.js';
import { LargeFile } from '../cas/files/large-file.js';
import { refuseWrongCopy } from '../cas/files/refuse-wrong-copy.js';
import { blobRecordBytes, decodeBlobRecord } from '../cas/rows/blob-records.js';
import type { BlobRow } from '../cas/rows/blob-table.js';
import {
  decodeLargeObjectRecord,
  type LargeObject,
  largeNameBytesMax,
  largeObjectBytes,
} from './format/large-object.js';
import { objectChecksum } from './format/log-object.js';
import type { LogObject, ObjectRows } from './log/object-rows.js';
import { type Locate, PrefetchWindow } from './read-cache/prefetch-window.js';
import { alignExtent, type Extent, type ReadCache } from './read-cache/read-cache.js';

/** The first read of a long record. A longer head takes a second read. */
const cacheRecordHeadBytes = kib;

/** The part of `Placed` that a reader needs. */
export interface RecordLocation {
  readonly object: Pick<LogObject, 'name' | 'bytes'>;
  readonly row: BlobRow;
}

export interface OpenAtRowDeps {
  readonly cache: ReadCache;
  readonly chunks: ChunkSource;
  readonly store: Pick<BlobStore, 'prefetch'> & {
    findRecords(hashes: readonly BlobHash[]): Promise<(RecordLocation | undefined)[]>;
  };
  readonly clock: Clock;
  /** Called once, when the handle is closed. */
  readonly release: () => void;
  readonly damaged: DamageReporter;
}

/** A blob opened at one location. */
interface OpenedBlob {
  readonly digest: Digest;
  readonly content: BlobContent;
  /** The name of its large object, if it has one. */
  readonly large?: string;
  readonly manifest?: Manifest;
  /** Absent for a blob that is within its record, which the first miss fetches whole. */
  readonly prefetch?: (range: ByteRange) => Prefetch | undefined;
}

/** Whether the error means a corrupt or missing object. */
export function isLoss(error: unknown): boolean {
  return ['corrupt', 'not_found'].includes(errorCode(error));
}

export async function openAtRow(
  deps: OpenAtRowDeps,
  hash: BlobHash,
  placed: RecordLocation,
  isInspection?: true,
): Promise<BlobHandle> {
  const { cache, chunks, store, release, damaged } = deps;
  const record = await openRecord(cache, placed);
  const { digest, content, large, manifest, prefetch } = placed.row.large
    ? openLarge(deps, record)
    : openPacked(deps, record, placed);
  expectHash(digest, hash);
  /** The handle retries after `corrupt`, and must then read from the bucket. */
  const onFailed = (cause: unknown): never => {
    if (!isLoss(cause)) throw cause;
    cache.forget(placed.object.name);
    if (large !== undefined) cache.forget(large);
    throw new CairnError('corrupt', `${formatHash(hash)} cannot be read`, { cause });
  };
  let ahead: Prefetch | undefined;
  const reading = (range: ByteRange, read: () => Promise<Uint8Array>) =>
    (ahead === undefined ? read() : ahead.advance(range).then(read)).catch(onFailed);
  const uncaching: BlobContent = {
    read: (range, scratch) => reading(range, () => content.read(range, scratch)),
    ...(content.readCompressed && {
      readCompressed: (range, scratch) => reading(range, () => content.readCompressed!(range, scratch)),
    }),
    willRead(range) {
      ahead?.close();
      ahead = range.end - range.start > memoryLimits.firstReadBytes ? prefetch?.(range) : undefined;
    },
    close() {
      ahead?.close();
      release();
      return content.close();
    },
  };
  const owner = { damaged: (error: unknown) => damaged((error as Error).cause) };
  if (placed.row.damaged && !placed.row.keyRecord && !isInspection) {
    const mayBeLost = async (chunk: BlobHash) => {
      const [found] = await store.findRecords([chunk]);
      return found === undefined || found.row.damaged === true;
    };
    // After a failure, the caller releases the record.
    let isReturned = false;
    const handle = new LocalHandle(digest, uncaching, {
      release: async () => (isReturned ? uncaching.close() : undefined),
      ...owner,
    });
    const checked = await refuseWrongCopy(handle, { position: placed.row, manifest, chunks, mayBeLost });
    isReturned = true;
    return checked;
  }
  return new LocalHandle(digest, uncaching, owner);
}

function openLarge({ cache, clock }: OpenAtRowDeps, record: RecordReader): OpenedBlob {
  const large = decodeLargeObjectRecord(record);
  const { digest, name } = large;
  const deps = { digest, record, file: cache.fileOf(name, largeObjectBytes(large)), closeFile: async () => {} };
  const prefetch = (range: ByteRange) => new PrefetchWindow({ cache, clock }, range, locateLarge(cache, record));
  if (large.storedSize !== undefined) {
    return { digest, content: new CompressedBlob(digest, new FileFrames(deps)), large: name, prefetch };
  }
  const content = new LargeFile(deps);
  content.remember();
  return { digest, content, large: name, prefetch };
}

/** Maps ranges of a large blob to extents of its object. */
export function locateLarge(cache: ReadCache, record: RecordReader): Locate {
  const large = decodeLargeObjectRecord(record);
  const [name, objectBytes] = [large.name, largeObjectBytes(large)];
  // Separate from the reader's frames, which may need another page of the frame table.
  const frames =
    large.storedSize === undefined
      ? undefined
      : new FileFrames({ record, file: cache.fileOf(name, objectBytes), closeFile: async () => {} });
  return async (range, fetch) => {
    const { start, end } = frames === undefined ? range : await frames.locate(range);
    // A read verifies whole blocks.
    fetch(alignExtent({ name, objectBytes, start, end }, storeLimits.blockBytes));
  };
}

function openPacked({ chunks, store }: OpenAtRowDeps, record: RecordReader, placed: RecordLocation): OpenedBlob {
  const blob = decodeBlobRecord(record);
  if (blob?.kind === 'chunked') {
    const prefetch = (range: ByteRange) =>
      store.prefetch?.(range, new ManifestReader(chunks, blob.manifest).chunksIn(range));
    return { digest: blob.digest, content: new ChunkedBlob({ ...blob, chunks }), manifest: blob.manifest, prefetch };
  }
  if (blob?.kind !== 'packed') throw unexpectedRecord(placed);
  const { digest, frameStarts } = blob;
  return { digest, content: frameStarts ? new CompressedBlob(digest, packedFrames(record, frameStarts)) : record };
}

/** The record holds no resource, so the caller need not close it. */
export function openRecord(cache: ReadCache, placed: RecordLocation): Promise<RecordReader> {
  const { object } = placed;
  const { start, end } = firstExtentOf(placed);
  const source = {
    saltChecksum: objectChecksum(object.name),
    file: cache.fileOf(object.name, object.bytes, recordExtent(placed).end),
    end: object.bytes,
    acquire() {},
    release: async () => {},
  };
  return RecordReader.open(source, start, end - start);
}

export function recordExtent({ object, row }: RecordLocation): Extent {
  const end = Math.min(object.bytes, row.offset + blobRecordBytes(row) + (row.large ? largeNameBytesMax : 0));
  return { name: object.name, objectBytes: object.bytes, start: row.offset, end };
}

/** What `openRecord` reads first: all of a short record, or the head of a long one. */
export function firstExtentOf(placed: RecordLocation): Extent {
  const whole = recordExtent(placed);
  const isShort = whole.end - whole.start <= storeLimits.recordFirstReadBytesMax;
  return isShort ? whole : { ...whole, end: whole.start + cacheRecordHeadBytes };
}

/** The manifest in a chunked blob's record. Undefined if the record is unreadable. */
export function manifestAt(cache: ReadCache, hash: BlobHash, placed: RecordLocation): Promise<Manifest | undefined> {
  return decodeRecordAt(cache, placed, (record) => {
    const blob = decodeBlobRecord(record);
    if (blob?.kind !== 'chunked') throw unexpectedRecord(placed);
    expectHash(blob.digest, hash);
    return blob.manifest;
  });
}

/** The object that a large blob's record points to. Undefined if the record is unreadable. */
export function largeObjectAt(
  cache: ReadCache,
  hash: BlobHash,
  placed: RecordLocation,
): Promise<LargeObject | undefined> {
  return decodeRecordAt(cache, placed, (record) => {
    const large = decodeLargeObjectRecord(record);
    expectHash(large.digest, hash);
    return large;
  });
}

/** The blob's large object. Undefined if the blob has none, is absent, or its record is unreadable. */
export async function findLargeObject(
  cache: ReadCache,
  rows: ObjectRows,
  hash: BlobHash,
): Promise<LargeObject | undefined> {
  const placed = rows.placed(hash);
  return placed?.row.large ? largeObjectAt(cache, hash, placed) : undefined;
}

async function decodeRecordAt<T>(
  cache: ReadCache,
  placed: RecordLocation,
  decode: (record: RecordReader) => T,
): Promise<T | undefined> {
  try {
    return decode(await openRecord(cache, placed));
  } catch (error) {
    if (!isLoss(error)) throw error;
    cache.forget(placed.object.name);
    return undefined;
  }
}

function unexpectedRecord({ object, row }: RecordLocation): CairnError {
  return new CairnError('corrupt', `${object.name} has an unexpected record at ${row.offset}`);
}

function expectHash(found: Digest, hash: BlobHash): void {
  if (hashesEqual(found.hash, hash)) return;
  throw new CairnError('corrupt', `the record of ${formatHash(hash)} belongs to another blob`);
}
