// Crash recovery: rebuilds the catalog when a store is opened. It loads the table's checkpoint or, without one, the
// rows of the index, and replays the log from their position. The log is the source of truth: if the index is damaged
// or ahead of the log, it is deleted and the whole log is replayed. Finally, recovery drops rows that cannot be valid:
// those that point into segments which compaction removed while the index lost its last writes, and those of large
// files that were acknowledged in `memory` durability and never reached the disk.
//
// The checkpoint may be older than the index. Records between the two positions update only the table. Later records
// update both, starting from the index's row, so that the index's totals stay correct.

import { basename, join } from 'node:path';
import { type Digest, formatHash, hashKey } from '../../base/digest.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { Log, type LogDeps, type RecordReader } from '../../lib/log/log.js';
import { isBefore, type LogPosition, type ScannedRecord } from '../../lib/log/record.js';
import { parseSegmentFileName } from '../../lib/log/segment.js';
import { LaggingFiles } from './files/lagging-files.js';
import { LargeFile } from './files/large-file.js';
import type { LargeFileName, LargeFiles } from './files/large-files.js';
import { isSameRow, recordAt } from './files/open-blob.js';
import { BlobFilter } from './rows/blob-filter.js';
import { blobRecordBytes, decodeBlobRecord, rowOf } from './rows/blob-records.js';
import { type BlobRow, BlobTable } from './rows/blob-table.js';
import { Catalog } from './rows/catalog.js';
import type { IndexDb, IndexHome } from './rows/index-db.js';
import { MemoryRows, sharesOf } from './rows/memory-rows.js';
import { SegmentUsage } from './rows/segment-usage.js';
import { type LoadedTable, loadTable } from './rows/table-file.js';
import { shardCount } from './rows/table-slot.js';
import type { StoreReport } from './store-report.js';
import type { SyncFailure } from './sync-failure.js';

const logStart: LogPosition = { segment: 0, offset: 0 };

export interface RecoveryDeps {
  readonly directory: string;
  readonly fs: FileSystem;
  readonly random: Random;
  readonly index: IndexHome;
  readonly files: LargeFiles;
  /** Memory for the table and its filters. */
  readonly indexMemoryBytes: number;
  readonly tableSaveChangesMin: number;
  readonly log: LogDeps;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly report: StoreReport;
}

export interface Recovered {
  readonly index: IndexDb;
  readonly log: Log;
  readonly catalog: Catalog;
  readonly lagging: LaggingFiles;
}

/** The path of the table's checkpoint, as written while the store runs or by a clean shutdown. */
export function tablePath(directory: string, stop: 'clean' | 'none'): string {
  return join(directory, stop === 'clean' ? 'table.clean' : 'table');
}

export async function recover(deps: RecoveryDeps): Promise<Recovered> {
  const known = await loadKnown(deps);
  try {
    return await replay(deps, known);
  } catch (err) {
    const reason = reasonsToStartOver[errorCode(err)];
    if (known.indexedTo === undefined || reason === undefined) throw err;
    deps.report('warn', reason, { err });
  }
  return replay(deps, await startOver(deps, known.durableTo));
}

/** The log fails with `out_of_range` if the position is after its end. */
const reasonsToStartOver: Readonly<Partial<Record<ErrorCode, string>>> = {
  out_of_range: 'the index is ahead of the log; rebuilding it',
  corrupt: 'the index is damaged; rebuilding it',
};

/** What is known before the log is replayed. */
interface Known {
  readonly index: IndexDb;
  readonly memory: MemoryRows;
  readonly usage: SegmentUsage;
  /** The log position that the index has reached; undefined if nothing is known, and the whole log must be replayed. */
  readonly indexedTo: LogPosition | undefined;
  /** Where to replay the log from; not after `indexedTo`. */
  readonly from: LogPosition | undefined;
  /** The position up to which the log is known to have been durable. */
  readonly durableTo: LogPosition | undefined;
  /** Whether a clean shutdown wrote the checkpoint. With nothing to replay, there are then no orphaned files. */
  readonly clean: boolean;
}

async function loadKnown(deps: RecoveryDeps): Promise<Known> {
  const clean = await takeCleanTable(deps);
  let index: IndexDb | undefined;
  try {
    index = await openIndex(deps);
    const indexedTo = await index.position();
    if (indexedTo !== undefined) {
      const usage = await index.usage();
      const saved = await loadTable(deps.fs, tablePath(deps.directory, 'none'));
      if (saved !== undefined && isUsable(deps, saved, usage, indexedTo)) {
        const memory = await memoryOf(deps, saved, index);
        return { index, memory, usage, indexedTo, from: saved.position, durableTo: indexedTo, clean };
      }
      await removeTable(deps);
      const memory = await walkIndex(deps, index, usage);
      return { index, memory, usage, indexedTo, from: indexedTo, durableTo: indexedTo, clean: false };
    }
  } catch (error) {
    await index?.close();
    const code = errorCode(error);
    if (code !== 'corrupt' && code !== 'no_space') throw error;
    // On a full disk, deleting the old index frees space for a new one.
    deps.report(
      'warn',
      `the index ${code === 'corrupt' ? 'is damaged' : 'cannot be opened on a full disk'}; rebuilding it`,
      {
        err: error,
      },
    );
    return startOver(deps);
  }
  await index.close();
  return startOver(deps);
}

function openIndex({ index, reserve }: RecoveryDeps): Promise<IndexDb> {
  return index.open(() => reserve.lend());
}

/** Whether the last shutdown was clean. Renames that checkpoint, so that it does not pass as clean after a crash. */
async function takeCleanTable({ fs, directory }: RecoveryDeps): Promise<boolean> {
  const path = tablePath(directory, 'clean');
  const isPresent = (await fs.list(directory)).includes(basename(path));
  if (isPresent) await fs.rename(path, tablePath(directory, 'none'));
  await fs.syncDirectory(directory);
  return isPresent;
}

async function removeTable({ fs, directory }: RecoveryDeps): Promise<void> {
  await fs.remove(tablePath(directory, 'none'));
  await fs.syncDirectory(directory);
}

/** Whether the checkpoint fits the memory limit and the index, which may have lost its last batches. */
function isUsable(
  { indexMemoryBytes }: RecoveryDeps,
  { filter, isComplete, indexedTo }: LoadedTable,
  { rows }: SegmentUsage,
  position: LogPosition,
): boolean {
  const { rowsMax, filterBytes } = sharesOf(indexMemoryBytes);
  if (filter !== undefined && filter.bytes.length !== filterBytes) return false;
  // Reject a partial table if all rows would easily fit in memory.
  if (!isComplete && rows < rowsMax / 2) return false;
  return !isBefore(position, indexedTo);
}

async function memoryOf(
  deps: RecoveryDeps,
  { table, filter, isComplete }: LoadedTable,
  index: IndexDb,
): Promise<MemoryRows> {
  const present = new Set(await segmentIds(deps));
  const isGone = (segment: number) => !present.has(segment);
  for (let shard = 0; shard < shardCount; shard++) {
    // These blobs were moved or deleted after the checkpoint. Compaction may have removed those records too, so use the
    // index's rows.
    const hashes = table.hashesInto(shard, isGone);
    for (let start = 0; start < hashes.length; start += limits.indexStepRowsMax) {
      const step = hashes.slice(start, start + limits.indexStepRowsMax);
      for (const [i, row] of (await index.rows(step)).entries()) {
        if (row === undefined) table.delete(step[i]!);
        else table.set(step[i]!, row);
      }
    }
  }
  return new MemoryRows(sharesOf(deps.indexMemoryBytes), table, filter, isComplete);
}

async function walkIndex(
  { random, indexMemoryBytes }: RecoveryDeps,
  index: IndexDb,
  { rows }: SegmentUsage,
): Promise<MemoryRows> {
  const shares = sharesOf(indexMemoryBytes);
  const isComplete = rows <= shares.rowsMax;
  const table = BlobTable.create(random);
  const filter = isComplete ? undefined : new BlobFilter(shares.filterBytes);
  for await (const entries of index.entries()) {
    for (const { hash, row } of entries) {
      if (isComplete || table.count < shares.rowsMax) table.set(hash, row);
      filter?.add(hash);
    }
  }
  return new MemoryRows(shares, table, filter, isComplete);
}

/** Discards the index and the checkpoint. `reached` is the index's position; by default the checkpoint supplies it. */
async function startOver(deps: RecoveryDeps, reached?: LogPosition): Promise<Known> {
  const durableTo = reached ?? (await loadTable(deps.fs, tablePath(deps.directory, 'none')))?.indexedTo;
  await removeTable(deps);
  await deps.index.destroy();
  const index = await openIndex(deps);
  const memory = new MemoryRows(sharesOf(deps.indexMemoryBytes), BlobTable.create(deps.random), undefined, true);
  return { index, memory, usage: new SegmentUsage(), indexedTo: undefined, from: undefined, durableTo, clean: false };
}

/** Closes the index on failure. */
async function replay(deps: RecoveryDeps, known: Known): Promise<Recovered> {
  const { files, syncFailure } = deps;
  const { index, indexedTo } = known;
  const lagging = new LaggingFiles();
  let log: Log | undefined;
  let replayed = 0;
  let appliedTo: LogPosition = known.from ?? logStart;
  const catalog = new Catalog({
    ...known,
    saveChangesMin: deps.tableSaveChangesMin,
    log: {
      end: () => log?.end ?? appliedTo,
      // Before the log is open, the index only gets changes from sealed segments, which are durable already.
      makeDurable: async () => {
        const opened = log;
        if (opened !== undefined) await lagging.settle(files, syncFailure, () => opened.sync());
      },
    },
  });
  const lastSegment = Math.max(0, ...(await segmentIds(deps)));
  const inMemory = new Map<string, { digest: Digest; name: LargeFileName }>();
  let isFull = false;
  /** On a full disk, the changes stay in memory until the index can be written. */
  const keepUp = async () => {
    try {
      if (!isFull) await catalog.keepUp();
    } catch (err) {
      if (errorCode(err) !== 'no_space') throw err;
      isFull = true;
      deps.report('warn', 'the disk is full: the index cannot be written', { err });
    }
  };
  const take = (record: ScannedRecord) => {
    const blob = decodeBlobRecord(record);
    if (blob === undefined) return;
    replayed++;
    const isIndexed = indexedTo !== undefined && isBefore(record.place, indexedTo);
    if (blob.kind === 'quarantine') {
      const known = catalog.table.get(blob.hash);
      if (!isIndexed) {
        if (indexedTo !== undefined) catalog.trustIndex(blob.hash);
        catalog.markDamaged(blob.hash, blob.copy);
      } else if (known !== undefined && isSameRow(known, blob.copy))
        catalog.catchUp(blob.hash, { ...known, damaged: true });
      return;
    }
    const hash = blob.kind === 'tombstone' ? blob.hash : blob.digest.hash;
    const key = hashKey(hash);
    inMemory.delete(key);
    const row = blob.kind === 'tombstone' ? undefined : rowOf(blob, record.place);
    if (isIndexed) {
      catalog.catchUp(hash, row);
    } else {
      if (indexedTo !== undefined) catalog.trustIndex(hash);
      if (row === undefined) catalog.drop(hash);
      else catalog.place(hash, row);
    }
    if (blob.kind === 'large' && blob.unsynced) {
      inMemory.set(key, { digest: blob.digest, name: { hash, file: blob.file } });
    }
  };
  try {
    log = await Log.open({ ...deps.log, durableTo: known.durableTo }, known.from, (record) => {
      const { segment, offset } = record.place;
      // The index must not advance past unverified large files or into the last segment: after another crash, recovery
      // would skip them.
      const isUnsure = segment === lastSegment || inMemory.size > 0;
      if (catalog.changedCount < limits.indexLagRowsMax || isUnsure) return take(record);
      appliedTo = { segment, offset };
      return keepUp().then(() => take(record));
    });
    if (indexedTo !== undefined && isBefore(log.end, indexedTo)) {
      throw new CairnError('out_of_range', 'the index is ahead of the end of the log');
    }
    await dropGoneSegments(deps, catalog, log);
    await dropLostFiles(deps, log, catalog, inMemory.values());
    await keepUp();
    if (!known.clean || replayed > 0) await sweepFiles(deps, log, catalog);
    return { index, log, catalog, lagging };
  } catch (error) {
    await log?.close();
    await index.close();
    throw error;
  }
}

async function segmentIds({ fs, log }: RecoveryDeps): Promise<number[]> {
  return (await fs.list(log.directory)).map(parseSegmentFileName).filter((id) => id !== undefined);
}

/** Drops rows that point into removed segments. Compaction had moved all live blobs out of those. */
async function dropGoneSegments(deps: RecoveryDeps, catalog: Catalog, log: Log): Promise<void> {
  const { usage } = catalog;
  const present = new Set(log.segments().map(({ id }) => id));
  const isGone = (segment: number) => !present.has(segment);
  if (!usage.segmentIds().some((id) => isGone(id) && usage.blobBytes(id) > 0)) return;
  await removeTable(deps);
  await catalog.dropRowsInto(isGone);
}

/** Verifies the large files that were acknowledged unsynced, and drops the blobs whose files are incomplete. */
async function dropLostFiles(
  deps: RecoveryDeps,
  log: Log,
  catalog: Catalog,
  candidates: Iterable<{ readonly digest: Digest; readonly name: LargeFileName }>,
): Promise<void> {
  const { files, report } = deps;
  for (const { digest, name } of candidates) {
    const row = catalog.find(digest.hash)!;
    try {
      await readAll(files, name, digest, await log.openRecord(row, blobRecordBytes(row)));
      await files.sync(name);
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      report('warn', 'a blob stored with memory durability was lost in an unclean shutdown', {
        blob: formatHash(digest.hash),
      });
      // No tombstone records the loss, so an older checkpoint must not be used again.
      await removeTable(deps);
      catalog.drop(digest.hash);
    }
  }
}

/** Closes the record. */
async function readAll(files: LargeFiles, name: LargeFileName, digest: Digest, record: RecordReader): Promise<void> {
  let opened: { close(): Promise<void> } = record;
  try {
    const file = await files.acquire(name, digest);
    const large = new LargeFile({ digest, file, record, closeFile: () => files.release(file) });
    opened = large;
    for (let start = 0; start < digest.size; start += limits.readBytesMax) {
      await large.read({ start, end: Math.min(start + limits.readBytesMax, digest.size) }, undefined);
    }
  } finally {
    await opened.close();
  }
}

/** Removes large files that no record refers to. */
async function sweepFiles({ files, report }: RecoveryDeps, log: Log, catalog: Catalog): Promise<void> {
  const removed = await files.sweep(async (copies) => {
    const { hash } = copies[0]!;
    const row = catalog.find(hash);
    if (row === undefined || !row.large) return undefined;
    if (copies.length === 1) return copies[0]!.file;
    return fileOf(log, row);
  });
  if (removed > 0) report('info', 'removed files of unfinished writes', { removed });
}

/** The number of the file that a large blob's record names; `all`, to keep every copy, if the record is damaged. */
async function fileOf(log: Log, row: BlobRow): Promise<number | 'all' | undefined> {
  try {
    const blob = await recordAt(log, row);
    return blob?.kind === 'large' ? blob.file : undefined;
  } catch (error) {
    if (errorCode(error) === 'corrupt') return 'all';
    throw error;
  }
}
