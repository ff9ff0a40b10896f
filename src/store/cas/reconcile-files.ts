// The last step of recovery, which compares `large/` with the replayed log. If the log is whole, a file without a record
// belongs to an unfinished write or delete, and is removed. After a loss, such a file may be the last trace of its blob,
// and gets a new record instead.

import { type BlobHash, type Digest, formatHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { Log, RecordReader } from '../../lib/log/log.js';
import type { NewRecord } from '../../lib/log/record.js';
import { identifyFile } from './files/identify-file.js';
import { LargeFile } from './files/large-file.js';
import type { LargeFileName, LargeFiles } from './files/large-files.js';
import { fileOf } from './files/old-files.js';
import { blobRecordBytes, decodeBlobRecord, type PlacedBlob, rowOf } from './rows/blob-records.js';
import type { Catalog } from './rows/catalog.js';
import type { StoreReport } from './store-report.js';

export interface ReconcileDeps {
  readonly fs: FileSystem;
  readonly files: LargeFiles;
  readonly log: Log;
  readonly catalog: Catalog;
  readonly reserve: DiskReserve;
  readonly report: StoreReport;
  /** Known only after a replay of the whole log. */
  hasTombstone(hash: BlobHash): boolean;
}

/** Verifies and syncs a file that was acknowledged unsynced. Returns false if it is incomplete. */
export async function settleUnsynced({ files, log, catalog }: ReconcileDeps, digest: Digest, name: LargeFileName) {
  const row = catalog.find(digest.hash)!;
  try {
    await readAll(files, name, digest, await log.openRecord(row, blobRecordBytes(row)));
    await files.sync(name);
    return true;
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return false;
  }
}

/** Closes the record. */
async function readAll(files: LargeFiles, name: LargeFileName, digest: Digest, record: RecordReader): Promise<void> {
  let opened: { close(): Promise<void> } = record;
  try {
    const file = await files.acquire(name, digest);
    const large = new LargeFile({ digest, file, record, closeFile: () => files.release(file) });
    opened = large;
    for (let start = 0; start < digest.size; start += storeLimits.readBytesMax) {
      await large.read({ start, end: Math.min(start + storeLimits.readBytesMax, digest.size) }, undefined);
    }
  } finally {
    await opened.close();
  }
}

/** Removes the files that no record refers to. The log must be whole. */
export async function removeOrphans(deps: ReconcileDeps): Promise<void> {
  const { files, catalog, report } = deps;
  let removed = 0;
  for await (const copies of files.copies()) {
    const { hash } = copies[0]!;
    const row = catalog.find(hash);
    let orphans = copies;
    if (row?.large) {
      const live = copies.length === 1 ? copies[0] : await fileOf(deps, hash, row);
      // If the record is damaged, any of the files may be the live one.
      orphans = live === undefined ? [] : copies.filter(({ file }) => file !== live.file);
    }
    for (const name of orphans) await files.removeWhenUnused(name);
    removed += orphans.length;
  }
  if (removed > 0) report('info', 'removed files of unfinished writes', { removed });
}

/** Returns a blob that has an intact file, but of which the whole log has no trace. */
export async function findUnrecorded(deps: ReconcileDeps): Promise<BlobHash | undefined> {
  for await (const copies of deps.files.copies()) {
    const { hash } = copies[0]!;
    if (!deps.catalog.has(hash) && !deps.hasTombstone(hash) && (await firstIntact(deps, copies))) return hash;
  }
  return undefined;
}

/** After a loss: writes records for the intact files that lack one, unless their blobs were deleted. Removes nothing. */
export async function adoptFiles(deps: ReconcileDeps): Promise<void> {
  const { files, log, catalog, reserve, report } = deps;
  let adopted = 0;
  for await (const copies of files.copies()) {
    const { hash } = copies[0]!;
    const intact = (await lacksRecord(deps, copies)) && (await firstIntact(deps, copies));
    if (!intact) continue;
    const { name, record } = intact;
    const blob = decodeBlobRecord({ ...record, payloadBytes: record.payload.length }) as PlacedBlob;
    await files.sync(name);
    await reserve.spend(() => log.append(record, (place) => catalog.place(hash, rowOf(blob, place))));
    if (++adopted % storeLimits.indexLagRowsMax === 0) await catalog.keepUp();
  }
  if (adopted > 0) report('warn', 'adopted large blobs whose records were lost', { adopted });
}

async function lacksRecord(deps: ReconcileDeps, copies: readonly LargeFileName[]): Promise<boolean> {
  const { hash } = copies[0]!;
  const row = deps.catalog.find(hash);
  if (row === undefined) return !deps.hasTombstone(hash);
  // The lost record may have replaced this one, as when the blob was compressed, repaired or made plain again.
  if (row.damaged || !row.large) return !row.keyRecord;
  const live = await fileOf(deps, hash, row);
  return !copies.some(({ file }) => file === live?.file);
}

async function firstIntact(
  { fs, files, report }: ReconcileDeps,
  copies: readonly LargeFileName[],
): Promise<{ readonly name: LargeFileName; readonly record: NewRecord } | undefined> {
  for (const name of copies) {
    const file = await fs.open(files.pathOf(name), 'read');
    try {
      const record = file && (await identifyFile(file, name));
      if (record !== undefined) return { name, record };
    } catch (err) {
      if (errorCode(err) !== 'storage') throw err;
      report('error', 'the disk cannot read a blob', { blob: formatHash(name.hash), err });
    } finally {
      await file?.close();
    }
  }
  return undefined;
}
