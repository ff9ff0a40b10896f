// The first step of recovery: loads the table's checkpoint or the rows of the index, and finds where the replay of the
// log must start. Both are derived data, and are discarded if they are unusable.

import { basename, join } from 'node:path';
import { errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { Random } from '../../base/random.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { LogDeps } from '../../lib/log/log.js';
import { isBefore, type LogPosition } from '../../lib/log/record.js';
import { parseSegmentFileName } from '../../lib/log/segment.js';
import type { LogLoss } from './log-loss.js';
import { BlobFilter } from './rows/blob-filter.js';
import { BlobTable } from './rows/blob-table.js';
import type { IndexDb, IndexHome } from './rows/index-db.js';
import { MemoryRows, sharesOf } from './rows/memory-rows.js';
import { SegmentUsage } from './rows/segment-usage.js';
import { type LoadedTable, loadTable } from './rows/table-file.js';
import { shardCount } from './rows/table-slot.js';
import type { StoreReport } from './store-report.js';

export interface KnownDeps {
  readonly directory: string;
  readonly fs: FileSystem;
  readonly random: Random;
  readonly index: IndexHome;
  /** Memory for the table and its filters. */
  readonly indexMemoryBytes: number;
  readonly log: LogDeps;
  readonly reserve: DiskReserve;
  readonly loss: LogLoss;
  readonly report: StoreReport;
}

/** The path of the table's checkpoint, as written while the store runs or by a clean shutdown. */
export function tablePath(directory: string, stop: 'clean' | 'none'): string {
  return join(directory, stop === 'clean' ? 'table.clean' : 'table');
}

/** What is known before the log is replayed. */
export interface Known {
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
  /** The checkpoint that was discarded with the index: its position, and a missing segment in which it had rows. */
  readonly discarded?: { readonly position: LogPosition; readonly missing: number | undefined } | undefined;
}

export async function loadKnown(deps: KnownDeps): Promise<Known> {
  const clean = await takeCleanTable(deps);
  let index: IndexDb | undefined;
  let indexedTo: LogPosition | undefined;
  try {
    index = await openIndex(deps);
    indexedTo = await index.position();
    if (indexedTo !== undefined && deps.loss.pending === undefined) {
      const usage = await index.usage();
      const saved = await loadTable(deps.fs, tablePath(deps.directory, 'none'));
      if (saved !== undefined && isUsable(deps, saved, usage, indexedTo)) {
        const memory = await memoryOf(deps, saved, index);
        return { index, memory, usage, indexedTo, from: saved.position, durableTo: indexedTo, clean };
      }
      await removeTable(deps);
      const memory = await walkIndex(deps, index, usage);
      return {
        index,
        memory,
        usage,
        indexedTo,
        from: indexedTo,
        durableTo: later(indexedTo, saved?.indexedTo),
        clean: false,
      };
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
    return startOver(deps, indexedTo);
  }
  await index.close();
  return startOver(deps, indexedTo);
}

function openIndex({ index, reserve }: KnownDeps): Promise<IndexDb> {
  return index.open(() => reserve.lendToDatabase());
}

/** Whether the last shutdown was clean. Renames that checkpoint, so that it does not pass as clean after a crash. */
async function takeCleanTable({ fs, directory }: KnownDeps): Promise<boolean> {
  const path = tablePath(directory, 'clean');
  const isPresent = (await fs.list(directory)).includes(basename(path));
  if (isPresent) await fs.rename(path, tablePath(directory, 'none'));
  await fs.syncDirectory(directory);
  return isPresent;
}

export async function removeTable({ fs, directory }: KnownDeps): Promise<void> {
  await fs.remove(tablePath(directory, 'none'));
  await fs.syncDirectory(directory);
}

/** Whether the checkpoint fits the memory limit and the index, which may have lost its last batches. */
function isUsable(
  { indexMemoryBytes }: KnownDeps,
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
  deps: KnownDeps,
  { table, filter, isComplete }: LoadedTable,
  index: IndexDb,
): Promise<MemoryRows> {
  const present = new Set(await segmentIds(deps));
  const isGone = (segment: number) => !present.has(segment);
  for (let shard = 0; shard < shardCount; shard++) {
    // These blobs were moved or deleted after the checkpoint. Compaction may have removed those records too, so use the
    // index's rows.
    const hashes = table.hashesInto(shard, isGone);
    for (let start = 0; start < hashes.length; start += storeLimits.indexStepRowsMax) {
      const step = hashes.slice(start, start + storeLimits.indexStepRowsMax);
      for (const [i, row] of (await index.rows(step)).entries()) {
        if (row === undefined) table.delete(step[i]!);
        else table.set(step[i]!, row);
      }
    }
  }
  return new MemoryRows(sharesOf(deps.indexMemoryBytes), table, filter, isComplete);
}

async function walkIndex(
  { random, indexMemoryBytes }: KnownDeps,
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

/** Discards the index and the checkpoint. `reached` is the index's position, if it is known. */
export async function startOver(deps: KnownDeps, reached: LogPosition | undefined): Promise<Known> {
  const saved = await loadTable(deps.fs, tablePath(deps.directory, 'none'));
  const durableTo = reached === undefined ? saved?.indexedTo : later(reached, saved?.indexedTo);
  const discarded = saved && { position: saved.position, missing: await missingSegmentOf(deps, saved.table) };
  await removeTable(deps);
  await deps.index.destroy();
  const index = await openIndex(deps);
  const memory = new MemoryRows(sharesOf(deps.indexMemoryBytes), BlobTable.create(deps.random), undefined, true);
  return {
    index,
    memory,
    usage: new SegmentUsage(),
    indexedTo: undefined,
    from: undefined,
    durableTo,
    clean: false,
    discarded,
  };
}

async function missingSegmentOf(deps: KnownDeps, table: BlobTable): Promise<number | undefined> {
  const present = new Set(await segmentIds(deps));
  for (let shard = 0; shard < shardCount; shard++) {
    const [hash] = table.hashesInto(shard, (segment) => !present.has(segment));
    if (hash !== undefined) return table.get(hash)!.segment;
  }
  return undefined;
}

export async function segmentIds({ fs, log }: KnownDeps): Promise<number[]> {
  return (await fs.list(log.directory)).map(parseSegmentFileName).filter((id) => id !== undefined);
}

export function later(one: LogPosition, other: LogPosition | undefined): LogPosition {
  return other !== undefined && isBefore(one, other) ? other : one;
}
