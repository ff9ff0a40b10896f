// Opens a blob at the location in its row, in any thread. The blob may concurrently be deleted, moved by compaction or
// stored again. So after a failure the row is looked up again, and the open is retried if it has changed. Otherwise the
// error stands, except that damage must be seen twice.

import { type BlobHash, emptyDigest, formatHash, hashesEqual } from '../../../base/digest.js';
import { CairnError, damagedContent, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { blockStart } from '../../../base/node/buffer-pair.js';
import { type ByteRange, clampRange, emptyRange } from '../../../base/range.js';
import type { BlobHandle, OpenOptions } from '../../../base/store/blob-store.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { Log } from '../../../lib/log/log.js';
import type { LogPosition } from '../../../lib/log/record.js';
import type { RecordReader } from '../../../lib/log/record-reader.js';
import type { BlobUses } from '../encoding/blob-uses.js';
import { ChunkedBlob } from '../encoding/chunked-blob.js';
import { CompressedBlob } from '../encoding/compressed-blob.js';
import type { ChunkSource } from '../encoding/encodable-store.js';
import { FileFrames, packedFrames } from '../encoding/stored-frames.js';
import {
  type BlobRecord,
  blobRecordBytes,
  decodeBlobRecord,
  type PlacedBlob,
  packedHeadBytes,
} from '../rows/blob-records.js';
import type { BlobRow } from '../rows/blob-table.js';
import { type DamageReporter, emptyHandle, LocalHandle } from './blob-handles.js';
import { LargeFile } from './large-file.js';
import type { FileSize, LargeFileName } from './large-files.js';
import type { BlobFile, OpenLargeFiles } from './open-large-files.js';
import { type MarkedCopy, refuseWrongCopy } from './refuse-wrong-copy.js';

export interface BlobLocator {
  /** `unavailable` when the store is closed. */
  find(hash: BlobHash): BlobRow | undefined | Promise<BlobRow | undefined>;
  /** Loads the rows into the processor's cache together, which is faster than waiting for each in `find`. */
  prefetch?(hashes: readonly BlobHash[]): void;
  /** Opens a small record synchronously. Undefined if the caller must use `openRecord`. */
  openRecordNow(at: LogPosition, lengthHint: number, scratch?: Uint8Array): RecordReader | undefined;
  openRecord(at: LogPosition, lengthHint: number, ahead?: ByteRange): Promise<RecordReader>;
  /** Throws `corrupt` if the file is gone or has another size. */
  openLarge(name: LargeFileName, expected: FileSize): Promise<OpenFile>;
  closeLarge(file: OpenFile): Promise<void>;
  readonly openFiles: Pick<OpenLargeFiles, 'find' | 'add'>;
  readonly chunks: ChunkSource;
  readonly uses: Pick<BlobUses, 'addReader'>;
  /** Reports this row's copy as damaged. Resolves when it is quarantined, or the report has failed. */
  damaged(hash: BlobHash, row: BlobRow, error: unknown): Promise<void>;
}

export function isEmptyBlob(hash: BlobHash): boolean {
  return hashesEqual(hash, emptyDigest.hash);
}

export function isSameRow(one: BlobRow | undefined, other: LogPosition): boolean {
  return one !== undefined && one.segment === other.segment && one.offset === other.offset;
}

/** Undefined when there is no such blob. */
export async function openBlob(
  locator: BlobLocator,
  hash: BlobHash,
  options?: Pick<OpenOptions, 'intactOnly' | 'isInspection' | 'range'>,
): Promise<BlobHandle | undefined> {
  let suspect: BlobRow | undefined;
  for (;;) {
    const found = locator.find(hash);
    const row = found instanceof Promise ? await found : found;
    if (row === undefined) return isEmptyBlob(hash) ? emptyHandle(emptyDigest) : undefined;
    if (options?.intactOnly && row.damaged) return undefined;
    const damaged = async (error: unknown) => {
      await locator.damaged(hash, row, error);
      // The message must not reveal file paths to clients; the cause has them for the operator.
      return damagedContent(`${formatHash(hash)} is damaged`, { cause: error });
    };
    const open = row.large ? locator.openFiles.find(hash, row, damaged) : undefined;
    const isDoubted = row.damaged && !row.keyRecord && !options?.isInspection;
    if (open !== undefined && !isDoubted) return open;
    try {
      const marked = isDoubted ? await markedCopy(locator, row) : undefined;
      const handle = open ?? (await openAt(locator, hash, row, damaged, options?.range));
      return marked === undefined ? handle : await refuseWrongCopy(handle, marked);
    } catch (error) {
      if (!isSameRow(await locator.find(hash), row)) continue;
      if (errorCode(error) !== 'corrupt') throw error;
      if (isSameRow(suspect, row)) throw await damaged(error);
      suspect = row;
    }
  }
}

async function markedCopy(locator: BlobLocator, row: BlobRow): Promise<MarkedCopy> {
  const { chunks } = locator;
  const record = row.encoding === 'chunked' ? await recordAt(locator, row) : undefined;
  const mayBeLost = async (hash: BlobHash) => {
    const here = await locator.find(hash);
    if (here !== undefined) return here.damaged === true;
    // Other nodes may have it.
    const handle = await chunks.open(hash, { range: emptyRange }).catch(() => undefined);
    await handle?.close();
    return handle === undefined;
  };
  return { position: row, manifest: record?.kind === 'chunked' ? record.manifest : undefined, chunks, mayBeLost };
}

/** Where a long record has the blocks of a range. Only its head locates compressed frames, so their place is an estimate. */
function blocksAhead(row: BlobRow, range: ByteRange): ByteRange | undefined {
  const { size, storedSize = size } = row;
  const { start, end } = clampRange(range, size);
  const isLong = !row.large && blobRecordBytes(row) > storeLimits.promptReadBytesMax;
  if (!isLong || start === end || end - start > storeLimits.readBytesMax) return undefined;
  const blockEnd = (position: number) => blockStart(position + storeLimits.blockBytes - 1);
  const margin = storedSize === size ? 0 : storeLimits.blockBytes / 4;
  const stored = (position: number) => Math.round(position * (storedSize / size));
  const head = packedHeadBytes(row);
  return {
    start: head + blockStart(Math.max(0, stored(blockStart(start)) - margin)),
    end: head + Math.min(storedSize, blockEnd(stored(blockEnd(end)) + margin)),
  };
}

async function openAt(
  locator: BlobLocator,
  hash: BlobHash,
  row: BlobRow,
  damaged: DamageReporter,
  range: ByteRange | undefined,
): Promise<BlobHandle> {
  const bytes = firstReadBytes(row);
  const record =
    locator.openRecordNow(row, bytes) ?? (await locator.openRecord(row, bytes, range && blocksAhead(row, range)));
  let opened: { close(): Promise<void> } = record;
  try {
    const blob = decodeBlobRecord(record);
    if (blob === undefined || !('digest' in blob) || !hashesEqual(blob.digest.hash, hash)) {
      throw damagedContent(`segment ${row.segment} holds another record at ${row.offset}`);
    }
    const { digest } = blob;
    if (blob.kind === 'packed') {
      const content = blob.frameStarts ? new CompressedBlob(digest, packedFrames(record, blob.frameStarts)) : record;
      return new LocalHandle(digest, content, { damaged });
    }
    if (blob.kind === 'chunked') {
      await record.close();
      const content = new ChunkedBlob({ ...blob, chunks: locator.chunks, onClose: locator.uses.addReader(hash) });
      opened = content;
      // The chunks stay while the blob has readers, but only if they were counted before the blob was deleted.
      if (!isSameRow(await locator.find(hash), row)) throw new CairnError('unavailable', 'the blob has changed');
      return new LocalHandle(digest, content, { damaged });
    }
    const large = await openFile(locator, blob, record);
    opened = large;
    // Share the file with other readers only if the row is still current. A later delete evicts it from `openFiles`,
    // but an earlier one would not. So the lookup must be synchronous; if it needs another thread, the file is not
    // shared.
    const current = locator.find(hash);
    if (!(current instanceof Promise)) return locator.openFiles.add(large, row, isSameRow(current, row), damaged);
    current.catch(() => {});
    return locator.openFiles.add(large, row, false, damaged);
  } catch (error) {
    await opened.close();
    throw error;
  }
}

async function openFile(
  locator: BlobLocator,
  { digest, file: number, storedSize }: PlacedBlob & { kind: 'large' },
  record: RecordReader,
): Promise<BlobFile> {
  const file = await locator.openLarge({ hash: digest.hash, file: number }, { size: storedSize ?? digest.size });
  const deps = { digest, file, record, closeFile: () => locator.closeLarge(file) };
  return storedSize === undefined ? new LargeFile(deps) : new CompressedBlob(digest, new FileFrames(deps));
}

/** The record that a row points to; undefined if this version does not know its kind. Throws `corrupt` if it is damaged. */
export async function recordAt(
  log: Pick<Log, 'openRecord' | 'openRecordNow'>,
  row: BlobRow,
): Promise<BlobRecord | undefined> {
  const bytes = firstReadBytes(row);
  const record = log.openRecordNow(row, bytes) ?? (await log.openRecord(row, bytes));
  try {
    return decodeBlobRecord(record);
  } finally {
    await record.close();
  }
}

/** The size of the first read: all of a short record, or only the head of a long one. */
function firstReadBytes(row: BlobRow): number {
  const bytes = blobRecordBytes(row);
  if (row.large) return bytes <= storeLimits.recordFirstReadBytesMax ? bytes : storeLimits.recordHeadReadBytes;
  // A long blob is read into its caller's buffers instead.
  return bytes <= storeLimits.promptReadBytesMax ? bytes : packedHeadBytes(row);
}
