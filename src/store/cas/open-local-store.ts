// Opens a data directory as a `LocalStore`: takes its lock, runs recovery, and starts background maintenance. Closing
// it flushes the index and checkpoints the table, so that the next start is fast.

import { join } from 'node:path';
import { Listeners } from '../../base/async/listeners.js';
import type { Clock } from '../../base/clock.js';
import { type CairnError, errorCode } from '../../base/errors.js';
import { type FileWatch, filesAreDisplaced } from '../../base/monitoring/file-watch.js';
import type { Random } from '../../base/random.js';
import type { Durability } from '../../base/store/blob-store.js';
import type { Quota } from '../../base/store/quota.js';
import { TaskRunner } from '../../base/tasks/task-runner.js';
import { kib, mib } from '../../base/units.js';
import { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { DamagedStretch } from '../../lib/log/scanner.js';
import { Compactor } from './compactor.js';
import { BlobUses } from './encoding/blob-uses.js';
import { LargeFiles } from './files/large-files.js';
import { OpenLargeFiles } from './files/open-large-files.js';
import { RecentKeyRecords, shareRecentKeyRecords } from './key-records/recent-key-records.js';
import { tablePath } from './load-known.js';
import { LocalStore } from './local-store.js';
import { LogLoss } from './log-loss.js';
import type { LogProgress } from './log-progress.js';
import type { SharedChange } from './main-thread-store.js';
import { lacksSampledFile } from './missing-files.js';
import { type Recovered, recover } from './recovery.js';
import type { IndexHome } from './rows/index-db.js';
import { saveTable } from './rows/table-file.js';
import { SpaceGate } from './space-gate.js';
import { openStoreFile } from './store-file.js';
import type { StoreReport } from './store-report.js';
import { SyncFailure } from './sync-failure.js';
import { Upkeep } from './upkeep.js';
import { CommitQueue } from './writes/commit-queue.js';

/** On a full disk, a segment less than half dead is still compacted if that frees this many bytes. */
const compactionGainBytesMin = 64 * kib;
/** On a small disk, a segment is the disk size divided by this, but at least `segmentBytesMin`. */
const segmentDiskDivisor = 64;
const segmentBytesMin = mib;
/** Likewise for the size limit of a cache, which leaves compaction a hundredth of it. */
const segmentCacheDivisor = 256;
/** The most memory for the cache of short key records, as a part of the index's. */
const recentKeyRecordsMemoryFraction = 1 / 4;

export interface LocalStoreOptions {
  readonly directory: string;
  readonly fs: FileSystem;
  readonly index: IndexHome;
  /** The store closes it. Undefined on a simulated disk. */
  readonly progress?: LogProgress | undefined;
  readonly durability: Durability;
  readonly segmentBytesTarget: number;
  /** Memory for the rows of blobs; those that do not fit are looked up in the index. */
  readonly indexMemoryBytes: number;
  /** The minimum number of changes between checkpoints of the table, which bound the replay after a crash. */
  readonly tableSaveChangesMin: number;
  /** Pause between rounds of index writing and compaction. */
  readonly maintenanceIntervalMilliseconds: number;
  /** Runs the background work. Default: a runner of the store's own. */
  readonly tasks?: TaskRunner | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Called once, when a failed sync makes the store refuse writes. */
  readonly onSyncFailure?: (() => void) | undefined;
  /** Called when the disk becomes full, and when it has free space again. */
  readonly onFull?: ((isFull: boolean) => void) | undefined;
  /** Limits the store's size. If undefined, only the disk does. */
  readonly quota?: Quota | undefined;
  /** Compresses blobs during their writes, in the thread that receives them. */
  readonly compresses?: boolean | undefined;
  /** Whether a record that a read finds damaged is a loss. A cache may evict it, and a replica is repaired by others. */
  readonly isOnlyCopy?: boolean | undefined;
  /** Watches the log, the lock and `large/`. After any finding, the store changes nothing more on the disk. */
  readonly watch?: FileWatch | undefined;
  readonly report: StoreReport;
}

/** `failed_precondition` when another process has the directory open, or a newer program wrote it. */
export async function openLocalStore(options: LocalStoreOptions): Promise<LocalStore> {
  const { directory, fs, random, progress, report } = options;
  const storeFile = await openStoreFile({ fs, directory, random });
  try {
    const watchers = new Listeners<[SharedChange]>();
    const reserve = await DiskReserve.open({
      fs,
      directory,
      random,
      onFull: (isFull) => {
        if (isFull) report('error', 'the disk is full: writes are refused until space is freed', { directory });
        else report('info', 'the disk has free space again', { directory });
        options.onFull?.(isFull);
        watchers.emit({ kind: 'full', isFull });
      },
    });
    const files = await LargeFiles.open(fs, random, directory, () => reserve.refuseWhenFull());
    const syncFailure = new SyncFailure((err) => {
      report('error', 'a sync failed: the store refuses writes', { err });
      options.onSyncFailure?.();
    });
    const openFiles = new OpenLargeFiles(options.clock);
    const log = {
      ...options,
      onRemoved: (segment: number) => {
        openFiles.forgetSegment(segment);
        watchers.emit({ kind: 'segment-removed', segment });
      },
      directory: logDirectory(directory),
      segmentBytesTarget: await segmentBytesFor(options),
      onSyncFailure: (error: CairnError) => syncFailure.set(error),
      onCommitted: progress?.record,
      onDamage: (stretch: DamagedStretch) => report('error', 'a range of the log is damaged', { ...stretch }),
    };
    const loss = await LogLoss.open(fs, directory);
    const recovered = await recover({ ...options, files, log, syncFailure, reserve, loss, reached: progress?.read() });
    const stopWatching = options.watch?.add(storeFile.findDisplacedLock);
    const release = async () => {
      stopWatching?.();
      progress?.close();
      await reserve.close();
      await storeFile.release();
    };
    const { id, allow } = storeFile;
    return assemble(options, { id, files, openFiles, syncFailure, reserve, loss, watchers, recovered, allow, release });
  } catch (error) {
    progress?.close();
    await storeFile.release();
    throw error;
  }
}

/** Compaction copies a segment before it removes it, so on a small disk and in a cache segments must be small. */
async function segmentBytesFor({ fs, directory, segmentBytesTarget, quota }: LocalStoreOptions): Promise<number> {
  const diskBytes = (await fs.space(directory)).totalBytes || Number.POSITIVE_INFINITY;
  const cacheBytes = quota?.bytesMax ?? Number.POSITIVE_INFINITY;
  const bytes = Math.floor(Math.min(diskBytes / segmentDiskDivisor, cacheBytes / segmentCacheDivisor));
  return Math.min(segmentBytesTarget, Math.max(segmentBytesMin, bytes));
}

function logDirectory(directory: string): string {
  return join(directory, 'log');
}

interface Assembly {
  readonly id: string;
  readonly files: LargeFiles;
  readonly openFiles: OpenLargeFiles;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly loss: LogLoss;
  readonly watchers: Listeners<[SharedChange]>;
  readonly recovered: Recovered;
  readonly allow: () => Promise<void>;
  readonly release: () => Promise<void>;
}

function assemble(options: LocalStoreOptions, assembly: Assembly): LocalStore {
  const { id, files, openFiles, syncFailure, reserve, loss, watchers, recovered, allow, release } = assembly;
  const { index, log, catalog, lagging, damagedSegments } = recovered;
  const { directory, fs, durability, clock, quota, report } = options;
  const stop = async () => {
    stopWatching?.();
    await upkeep.stop();
    let isIndexed = false;
    try {
      if (!syncFailure.isSet) isIndexed = await unlessFull(() => catalog.flush());
    } finally {
      await log.close().finally(() => index.close());
    }
    if (syncFailure.isSet) return;
    await files.syncRemovals();
    // If there may be orphaned files, do not mark the shutdown as clean, so that the next start removes them.
    const path = tablePath(directory, files.hasOrphans ? 'none' : 'clean');
    const save = () => catalog.saveMemory((source) => saveTable(fs, path, source));
    const isSaved = isIndexed && (await unlessFull(save));
    if (isSaved && !files.hasOrphans) await fs.remove(tablePath(directory, 'none'));
  };
  /** Runs work that only speeds up the next start, tolerating a full disk. Returns whether it succeeded. */
  const unlessFull = async (work: () => Promise<unknown>): Promise<boolean> => {
    try {
      await work();
      return true;
    } catch (err) {
      if (errorCode(err) !== 'no_space') throw err;
      report('warn', 'the disk is full: the next start will be slower', { err });
      return false;
    }
  };
  const shutDown = async () => {
    try {
      await stop();
    } finally {
      await release();
    }
  };
  const queue = new CommitQueue();
  // Scale the threshold down for small segments, which could never reach it.
  const gainBytesMin = Math.min(compactionGainBytesMin, options.segmentBytesTarget / 16);
  const compactor = new Compactor({
    log,
    catalog,
    commits: queue,
    reserve,
    quota,
    gainBytesMin,
    loss,
    damagedSegments,
  });
  const store = new LocalStore({
    fs,
    clock,
    directory,
    logDirectory: logDirectory(directory),
    watchers,
    log,
    catalog,
    files,
    openFiles,
    durability,
    lagging,
    syncFailure,
    reserve,
    loss,
    compresses: options.compresses ?? false,
    isOnlyCopy: options.isOnlyCopy ?? false,
    quota,
    report,
    allow,
    isDisplaced: () => options.watch?.isDisplaced === true,
    queue,
    compactor,
    gate: quota === undefined ? new SpaceGate({ compactor, reserve, clock, report }) : undefined,
    keepUp: (effort) => upkeep.runNow(effort),
    id,
    uses: new BlobUses(),
    recentKeyRecords: new RecentKeyRecords(
      shareRecentKeyRecords(recentKeyRecordsMemoryFraction * options.indexMemoryBytes, catalog.usage.keyRecords),
    ),
    shutDown,
  });
  const upkeep = new Upkeep({
    catalog,
    compactor,
    reserve,
    save: (source) => saveTable(fs, tablePath(directory, 'none'), source),
    tasks: options.tasks ?? new TaskRunner({ clock, report }),
    intervalMilliseconds: options.maintenanceIntervalMilliseconds,
    report,
  });
  const stopWatching = options.watch?.add(async () => {
    if (!(await files.hasLostDirectories())) return undefined;
    if (quota === undefined)
      return (await lacksSampledFile({ fs, files, log, catalog, report })) ? join(directory, 'large') : undefined;
    // A cache continues without the blobs. The search may be long, and must not delay the other checks.
    if (!syncFailure.isSet)
      store.findMissingFiles().catch((err: unknown) => report('warn', 'the search for missing files failed', { err }));
    return undefined;
  });
  options.watch?.found.add(() => {
    syncFailure.refuseWith(filesAreDisplaced());
    watchers.emit({ kind: 'displaced', descriptors: log.descriptors() });
    // Compaction removes segments by their paths, which may now be those of another copy of the store.
    void upkeep.stop();
  });
  return store;
}
