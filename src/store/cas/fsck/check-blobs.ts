// Verifies all blobs of a closed store without changing it. A full scan of the log yields the rows that the store
// should have and verifies the small blobs. Then each large blob's file is read. A chunked blob is only a record: the
// check of the GC roots finds its missing or damaged chunks.

import { type BlobHash, formatHash, hashesEqual, hashKey } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import type { Random } from '../../../base/random.js';
import type { BlobStore, StoreUsage } from '../../../base/store/blob-store.js';
import { hashBytes } from '../../../lib/blake3/hasher.js';
import { checkLog, type LogFlaw } from '../../../lib/log/check-log.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { isBefore, type LogPosition, type RecordPlace, type ScannedRecord } from '../../../lib/log/record.js';
import { SegmentFiles } from '../../../lib/log/segment-files.js';
import { decompress } from '../../../lib/zstd/zstd.js';
import { LocalHandle } from '../files/blob-handles.js';
import { openSharedLargeFile } from '../files/large-files.js';
import { type BlobLocator, isSameRow, openBlob } from '../files/open-blob.js';
import { KeyRecordReader } from '../key-records/key-record-reader.js';
import { type BlobRecord, decodeBlobRecord, rowOf } from '../rows/blob-records.js';
import { type BlobRow, BlobTable } from '../rows/blob-table.js';
import { storedSizeOf } from '../rows/table-slot.js';
import { type OnRead, verifyBlob } from '../verify-blob.js';

export interface BlobCheck {
  readonly fs: FileSystem;
  /** The data directory. */
  readonly directory: string;
  readonly random: Random;
  readonly wasClosed: boolean;
  /** The log position that the index has reached, if there is an index. */
  readonly indexedTo: LogPosition | undefined;
  readonly onFlaw: (flaw: LogFlaw) => void;
  /** Called with the number of bytes of each read. */
  readonly onRead: OnRead;
}

/** The result of the full scan. */
export interface CheckedBlobs {
  readonly table: BlobTable;
  readonly usage: StoreUsage;
  /** The damaged blobs with their reasons, by `hashKey`. */
  readonly damaged: Map<string, DamagedBlob>;
  /** The `hashKey`s of blobs that changed after the index was last written. */
  readonly late: ReadonlySet<string>;
  /** Opens blobs at the locations found in the log. */
  readonly store: Pick<BlobStore, 'open'>;
  /** The intact key records, in no particular order. */
  keyRecords(): AsyncIterable<Uint8Array>;
  close(): void;
}

export interface DamagedBlob {
  readonly hash: BlobHash;
  readonly what: string;
}

export async function checkBlobs(check: BlobCheck): Promise<CheckedBlobs> {
  const { fs, directory, indexedTo, onRead } = check;
  const logDirectory = `${directory}/log`;
  const table = BlobTable.create(check.random);
  const late = new Set<string>();
  const suspects: (DamagedBlob & { readonly place: RecordPlace; readonly keyRecord: true | undefined })[] = [];

  const take = async (record: ScannedRecord, payload: Uint8Array | undefined) => {
    const blob = decode(record, check);
    if (blob === undefined) return;
    const hash = 'digest' in blob ? blob.digest.hash : blob.hash;
    if (indexedTo === undefined || !isBefore(record.place, indexedTo)) late.add(hashKey(hash));
    applyRecord(table, record.place, blob);
    const what = flawOf(blob, payload);
    const keyRecord = blob.kind === 'packed' ? blob.keyRecord : undefined;
    if (what !== undefined) suspects.push({ hash, what, place: record.place, keyRecord });
    if (blob.kind === 'packed') await onRead(record.payloadBytes);
  };
  await checkLog({ ...check, directory: logDirectory, durableTo: indexedTo, onRecord: take });

  const damaged = new Map<string, DamagedBlob>();
  // Damage to a deleted or replaced copy is no loss.
  for (const { hash, what, place, keyRecord } of suspects) {
    if (!isSameRow(table.get(hash), place)) continue;
    if (keyRecord) check.onFlaw({ path: logDirectory, ...place, isLoss: true });
    else damaged.set(hashKey(hash), { hash, what });
  }
  const segments = new SegmentFiles(fs, logDirectory);
  const locator = locatorOf(check, table, segments, (hash, error) => {
    if (!damaged.has(hashKey(hash))) damaged.set(hashKey(hash), { hash, what: (error as Error).message });
  });
  const large: BlobHash[] = [];
  const usage = { blobs: 0, bytes: 0 };
  table.forEach((hash, row) => {
    if (row.keyRecord) return;
    usage.blobs += 1;
    if (row.collectable !== 'chunk') usage.bytes += row.size;
    if (row.damaged) damaged.set(hashKey(hash), { hash, what: 'it was already marked as damaged' });
    else if (row.large) large.push(hash);
  });
  for (const hash of large) await verifyBlob(locator, hash, onRead);
  return {
    table,
    usage,
    damaged,
    late,
    store: { open: (hash) => openBlob(locator, hash) },
    async *keyRecords() {
      const keys: BlobHash[] = [];
      table.forEach((key, { keyRecord }) => {
        if (keyRecord) keys.push(key);
      });
      const reader = new KeyRecordReader({ ...locator, damaged: async () => {} });
      for (const key of keys) yield* (await reader.read([key])).filter((keyRecord) => keyRecord !== undefined);
    },
    close: () => segments.close(),
  };
}

export function decode(
  record: ScannedRecord,
  { directory, onFlaw }: Pick<BlobCheck, 'directory' | 'onFlaw'>,
): BlobRecord | undefined {
  try {
    return decodeBlobRecord(record);
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    onFlaw({ path: `${directory}/log`, ...record.place, isLoss: true });
    return undefined;
  }
}

export function applyRecord(table: BlobTable, place: LogPosition, blob: BlobRecord): void {
  if (blob.kind === 'tombstone') {
    table.delete(blob.hash);
  } else if (blob.kind === 'quarantine') {
    const row = table.get(blob.hash);
    if (row !== undefined && isSameRow(row, blob.copy)) table.set(blob.hash, { ...row, damaged: true });
  } else {
    table.set(blob.digest.hash, rowOf(blob, place));
  }
}

/** Describes what is wrong with a record's payload, if anything. */
function flawOf(blob: BlobRecord, payload: Uint8Array | undefined): string | undefined {
  if (payload === undefined) return blob.kind === 'large' ? 'its checksums are damaged' : 'its bytes are damaged';
  if (blob.kind !== 'packed' || blob.keyRecord) return undefined;
  try {
    const actual = hashBytes(blob.frameStarts ? decompress(payload, blob.digest.size) : payload);
    return hashesEqual(actual, blob.digest.hash) ? undefined : `its bytes hash to ${formatHash(actual)}`;
  } catch {
    return 'its bytes cannot be decompressed';
  }
}

export function locatorOf(
  { fs, directory }: Pick<BlobCheck, 'fs' | 'directory'>,
  table: BlobTable,
  segments: SegmentFiles,
  onDamaged: (hash: BlobHash, error: unknown) => void,
): BlobLocator {
  const locator: BlobLocator = {
    find: (hash): BlobRow | undefined => table.get(hash),
    openRecordNow: () => undefined,
    openRecord: (at, lengthHint) => segments.openRecord(at, lengthHint),
    openLarge: (name, expected) => openSharedLargeFile(fs, directory, name, expected),
    closeLarge: (file) => file.close(),
    openFiles: {
      find: () => undefined,
      add: (file, _row, _isCurrent, damaged) => new LocalHandle(file.digest, file, { damaged }),
    },
    chunks: { open: (hash) => openBlob(locator, hash) },
    uses: { addReader: () => () => {} },
    damaged: async (hash, _row, error) => onDamaged(hash, error),
  };
  return locator;
}

/** Compares an index row with the log. `late`: the blob changed after the index was last written. */
export function compareRow(
  { table, late }: Pick<CheckedBlobs, 'table' | 'late'>,
  hash: BlobHash,
  row: BlobRow,
): 'same' | 'late' | 'other' {
  if (late.has(hashKey(hash))) return 'late';
  const known = table.get(hash);
  if (known === undefined || !isSameRow(known, row)) return 'other';
  const flags = (row: BlobRow) =>
    [row.size, storedSizeOf(row), row.large, row.damaged, row.collectable, row.keyRecord].join();
  return flags(known) === flags(row) ? 'same' : 'other';
}
