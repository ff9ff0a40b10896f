// Crash recovery: rebuilds the catalog when a store is opened. It loads the table's checkpoint or, without one, the
// rows of the index, and replays the log from their position. The log is the source of truth: if the index is damaged,
// it is deleted and the whole log is replayed.
//
// The index, the checkpoint and `log-progress.ts` show how much log there was. If some of that is missing or damaged,
// recovery records a loss (`log-loss.ts`) before it changes the log or `large/`. While the loss is pending, every start
// replays the whole log, because an operator may have put its files back.
//
// The checkpoint may be older than the index. Records between the two positions update only the table. Later records
// update both, starting from the index's row, so that the index's totals stay correct.

import { type BlobHash, type Digest, formatHash, hashKey } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { Log } from '../../lib/log/log.js';
import { isBefore, isSamePosition, type LogPosition, type ScannedRecord } from '../../lib/log/record.js';
import type { DamagedStretch } from '../../lib/log/scanner.js';
import { segmentFileName } from '../../lib/log/segment.js';
import { LaggingFiles } from './files/lagging-files.js';
import type { LargeFileName, LargeFiles } from './files/large-files.js';
import { isSameRow } from './files/open-blob.js';
import { type Known, type KnownDeps, later, loadKnown, removeTable, segmentIds, startOver } from './load-known.js';
import { type Loss, resumedAt } from './log-loss.js';
import { quarantineWithoutFile, sampleFiles } from './missing-files.js';
import { adoptFiles, findUnrecorded, type ReconcileDeps, removeOrphans, settleUnsynced } from './reconcile-files.js';
import { decodeBlobRecord, rowOf } from './rows/blob-records.js';
import { BlobTable } from './rows/blob-table.js';
import { Catalog } from './rows/catalog.js';
import type { IndexDb } from './rows/index-db.js';
import type { SyncFailure } from './sync-failure.js';

const logStart: LogPosition = { segment: 0, offset: 0 };

export interface RecoveryDeps extends KnownDeps {
  readonly files: LargeFiles;
  readonly tableSaveChangesMin: number;
  readonly syncFailure: SyncFailure;
  /** See `log-progress.ts`. */
  readonly reached: LogPosition | undefined;
}

export interface Recovered {
  readonly index: IndexDb;
  readonly log: Log;
  readonly catalog: Catalog;
  readonly lagging: LaggingFiles;
  /** The segments in which the replay skipped damage. */
  readonly damagedSegments: Set<number>;
}

export async function recover(deps: RecoveryDeps): Promise<Recovered> {
  const { loss } = deps;
  const known = await loadKnown(deps);
  const durableTo = later(known.durableTo ?? logStart, deps.reached);
  const present = await segmentIds(deps);
  const returned = present.find((segment) => loss.wasGivenUp(segment));
  if (loss.pending !== undefined || returned !== undefined) await known.index.close();
  else {
    try {
      return await replayOrRebuild(deps, { ...known, durableTo });
    } catch (error) {
      if (!(error instanceof LogGap)) throw error;
      await loss.record({ what: error.message, segment: error.segment, end: later(durableTo, error.end) });
    }
  }
  if (returned !== undefined) {
    // The index does not know its records, so compaction would discard them.
    await loss.record({ what: `log/${segmentFileName(returned)} was given up`, segment: returned, end: durableTo });
  }
  return replayAfterLoss(deps, present.includes(durableTo.segment) ? durableTo : undefined);
}

/** `durableTo` is undefined if it belongs to other files than those in `log/`. */
async function replayAfterLoss(deps: RecoveryDeps, durableTo: LogPosition | undefined): Promise<Recovered> {
  const { loss, report } = deps;
  const { what, end, segment } = loss.pending!;
  report('error', 'the log has lost records; replaying all of it, and verifying the files that have none', { what });
  const recovered = await replay(deps, await startOver(deps, later(end, durableTo)));
  const found = recovered.log.segments().find(({ id }) => id === segment);
  const isShort = found === undefined || (segment === end.segment && found.bytes < end.offset);
  if (!isShort && !recovered.damagedSegments.has(segment)) loss.reportReturn();
  // No header records where the log ended before it was detached, so a torn tail there would later look like damage.
  const detached = recovered.log.segments().findLast(({ id }) => id < resumedAt(loss.pending!));
  if (detached !== undefined) recovered.damagedSegments.add(detached.id);
  return recovered;
}

/** Ends a replay that has found evidence of a loss. `end` is a position that the log had reached. */
class LogGap extends Error {
  constructor(
    what: string,
    readonly segment: number,
    readonly end?: LogPosition,
  ) {
    super(what);
  }
}

function damageGap({ segment, start, end }: DamagedStretch): LogGap {
  return new LogGap(`log/${segmentFileName(segment)} was damaged at byte ${start}`, segment, { segment, offset: end });
}

function segmentGap(segment: number, present: readonly number[]): LogGap {
  return new LogGap(
    `log/${segmentFileName(segment)} was ${present.includes(segment) ? 'too short' : 'missing'}`,
    segment,
  );
}

async function replayOrRebuild(deps: RecoveryDeps, known: Known): Promise<Recovered> {
  try {
    return await replay(deps, known);
  } catch (err) {
    if (known.indexedTo === undefined || errorCode(err) !== 'corrupt') throw err;
    deps.report('warn', 'the index is damaged; rebuilding it', { err });
  }
  return replay(deps, await startOver(deps, known.durableTo));
}

/** Closes the index on failure. Throws a `LogGap` unless a loss is pending already. */
async function replay(deps: RecoveryDeps, known: Known): Promise<Recovered> {
  const { files, syncFailure } = deps;
  const { index, indexedTo, durableTo } = known;
  const loss = deps.loss.pending;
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
  const present = await segmentIds(deps);
  const lastSegment = Math.max(0, ...present);
  const damagedSegments = new Set<number>();
  const tombstones = indexedTo === undefined && lastSegment > 0 ? BlobTable.create(deps.random) : undefined;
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
    if (row === undefined) tombstones?.set(hash, { size: 0, large: false, ...record.place });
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
  const onDamage = (stretch: DamagedStretch) => {
    if (log === undefined && loss === undefined) throw damageGap(stretch);
    if (log === undefined) damagedSegments.add(stretch.segment);
    deps.log.onDamage?.(stretch);
  };
  try {
    log = await Log.open({ ...deps.log, durableTo, onDamage }, known.from, (record) => {
      const { segment, offset } = record.place;
      // The index must not advance past unverified large files or into the last segment: after another crash, recovery
      // would skip them.
      const isUnsure = segment === lastSegment || inMemory.size > 0;
      if (catalog.changedCount < storeLimits.indexLagRowsMax || isUnsure) return take(record);
      appliedTo = { segment, offset };
      return keepUp().then(() => take(record));
    });
    const reconciling = {
      ...deps,
      log,
      catalog,
      hasTombstone: (hash: BlobHash) => tombstones?.get(hash) !== undefined,
    };
    if (loss === undefined) await refuseGaps(reconciling, known);
    for (const { digest, name } of inMemory.values()) {
      if (!(await settleUnsynced(reconciling, digest, name))) await dropUnsynced(deps, catalog, digest.hash);
    }
    await (loss === undefined ? sampleFiles(reconciling) : salvage(reconciling, loss));
    await keepUp();
    if (loss === undefined && (!known.clean || replayed > 0)) await removeOrphans(reconciling);
    return { index, log, catalog, lagging, damagedSegments };
  } catch (error) {
    await log?.close();
    await index.close();
    // The log reports this if it ends before the replay's start.
    throw errorCode(error) === 'out_of_range' ? segmentGap(durableTo!.segment, present) : error;
  }
}

/** Throws a `LogGap` if the replayed log lacks something that the index, the checkpoint or `large/` knows of. */
async function refuseGaps(deps: ReconcileDeps, { indexedTo, durableTo, discarded }: Known): Promise<void> {
  const { log, catalog } = deps;
  const { usage } = catalog;
  const present = log.segments().map(({ id }) => id);
  if (durableTo !== undefined && isBefore(log.end, durableTo)) throw segmentGap(durableTo.segment, present);
  // Compaction moves all rows out of a segment before it removes it, and the replay has repeated those moves.
  const isPresent = new Set(present);
  const missing =
    usage.segmentIds().find((id) => !isPresent.has(id) && usage.blobBytes(id) > 0) ??
    (discarded && isSamePosition(discarded.position, log.end) ? discarded.missing : undefined);
  if (missing !== undefined) throw segmentGap(missing, present);
  const unrecorded = indexedTo === undefined ? await findUnrecorded(deps) : undefined;
  if (unrecorded !== undefined) throw new LogGap(`the file of ${formatHash(unrecorded)} had no record`, 0, log.end);
}

async function dropUnsynced(deps: RecoveryDeps, catalog: Catalog, hash: BlobHash): Promise<void> {
  deps.report('warn', 'a blob stored with memory durability was lost in an unclean shutdown', {
    blob: formatHash(hash),
  });
  // No tombstone records this, so an older checkpoint must not be used again.
  await removeTable(deps);
  catalog.drop(hash);
}

async function salvage(deps: ReconcileDeps, loss: Loss): Promise<void> {
  const { log, files } = deps;
  if (log.end.segment < resumedAt(loss)) await log.detach(resumedAt(loss));
  await adoptFiles(deps);
  // An outdated record may now be the last one of its blob.
  await quarantineWithoutFile(deps);
  // The first start after the loss is accepted removes the remaining files.
  files.markOrphaned();
}
