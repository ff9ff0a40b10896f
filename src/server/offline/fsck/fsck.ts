// `cairn fsck` for a data directory that no server has open: verifies all live data, and that the log, index and
// metadata are consistent. It takes the directory's lock, and modifies nothing unless `repair` or `cutMetadata` is set.

import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { unfinishedRestoreFile } from '../../../backup/unfinished-restore.js';
import { systemClock } from '../../../base/clock.js';
import { type BlobHash, formatHash, hashKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { systemRandom } from '../../../base/random.js';
import type { StoreUsage } from '../../../base/store/blob-store.js';
import { cutChanges, damagedChanges } from '../../../lib/leveldb/level-files.js';
import { checkLog, type LogFlaw } from '../../../lib/log/check-log.js';
import { nodeFileSystem as fs } from '../../../lib/log/node-file-system.js';
import { readProgress } from '../../../lib/log/progress-file.js';
import type { LogPosition } from '../../../lib/log/record.js';
import { type CheckedBlobs, checkBlobs, compareRow } from '../../../store/cas/fsck/check-blobs.js';
import { tablePath } from '../../../store/cas/load-known.js';
import { LogLoss, logLossFile } from '../../../store/cas/log-loss.js';
import { logProgressFile, readLogProgress } from '../../../store/cas/log-progress.js';
import type { IndexDb } from '../../../store/cas/rows/index-db.js';
import { levelIndexHome } from '../../../store/cas/rows/level-index.js';
import { loadTable } from '../../../store/cas/rows/table-file.js';
import { scrubFile } from '../../../store/cas/scrub-record.js';
import { lockStore, readStoreId } from '../../../store/cas/store-file.js';
import { readLeases } from '../../../store/eviction/leases-file.js';
import { findDamagedTable } from '../../../store/trust/checked-tables.js';
import { evidenceFiles } from '../../../store/trust/evidence-files.js';
import { distrustMetadata, knownMetadataFile } from '../../../store/trust/known-metadata.js';
import { isReadOnly, openDataDirectory, refuseBucket } from '../../backend/data-directory.js';
import { serverConfig } from '../../config/config.js';
import { createLogger } from '../../config/logger.js';
import { dataKinds } from '../../data-kinds.js';
import { rebuildIndex } from '../rebuild.js';
import { checkMetadata, type ReferencedDamage } from './check-metadata.js';
import { checkOutboards } from './check-outboards.js';
import type { CheckDeps, Finding } from './finding.js';
import { withLevelView } from './level-view.js';

export interface FsckOptions {
  readonly data: string;
  /** Rebuilds damaged data that can be derived from intact data. */
  readonly repair: boolean;
  /** Truncates the metadata before its first damaged record. Later changes are lost. */
  readonly cutMetadata: boolean;
  /** Called with each problem as it is found. */
  readonly onFinding: (finding: Finding) => void;
  readonly progress: ReadProgress;
}

/** `expect` receives the total bytes to read, if they are known; `advance` the bytes read since its last call. */
interface ReadProgress {
  expect(bytes: number): void;
  advance(bytes: number): void;
}

/** For data that the server can rebuild, such as the index. */
const derived = { advice: 'the next start rebuilds it, as does --repair', isDerived: true } as const;

/**
 * Returns the store's usage. Throws `failed_precondition` if a server has the directory open or its blobs are in a
 * bucket, and `not_found` if it is not a data directory.
 */
export async function fsck({ data, repair, cutMetadata, onFinding, progress }: FsckOptions): Promise<StoreUsage> {
  const names = await fs.list(data);
  if (!names.includes('CAIRN')) throw new CairnError('not_found', `${data} is not a Cairn data directory`);
  await refuseBucket(data);
  const onlyReads = !repair && !cutMetadata;
  const lock = onlyReads && (await isReadOnly(data)) ? undefined : await lockStore({ fs, directory: data });
  let damaged: BlobHash[];
  const derivedPaths = new Set<string>();
  /** Damaged ranges of the log that may have held blobs. */
  const lost: LogFlaw[] = [];
  let usage: StoreUsage;
  try {
    const report = (finding: Finding) => {
      if (finding.isDerived) derivedPaths.add(finding.where);
      onFinding(finding);
    };
    const deps: CheckDeps = { data, wasClosed: names.includes('table.clean'), report };
    if (cutMetadata) await cutDamage(deps, names);
    await checkStoreFile(deps);
    if (names.includes(unfinishedRestoreFile)) {
      report({ where: unfinishedRestoreFile, what: 'a restore has not finished', advice: 'run `cairn restore` again' });
    }
    await checkLoss(deps, names);
    await checkSavedTables(deps, names);
    await checkScrubRecord(deps);
    await checkLeasesFile(deps, names);
    checkReachedRevision(deps);
    const onFlaw = (flaw: LogFlaw) => {
      if (flaw.isLoss) lost.push(flaw);
      report(flawFinding(data, flaw));
    };
    const blobs = await checkIndexed(deps, lost, onFlaw, progress);
    try {
      await reportDamagedBlobs(deps, blobs, names);
      await checkOutboards(deps, blobs);
      usage = blobs.usage;
      damaged = [...blobs.damaged.values()].map(({ hash }) => hash);
    } finally {
      blobs.close();
    }
    // The server recreates these files on demand.
    for (const path of repair ? derivedPaths : []) if (!isOfIndex(path)) await rm(join(data, path));
  } finally {
    await lock?.release();
  }
  if (repair && [...derivedPaths].some(isOfIndex)) {
    // The saved table records where the log ended. Without it, replay would treat the first damaged record as the end.
    const isEndKnown = names.includes('table.clean') && !derivedPaths.has('table.clean');
    if (!isEndKnown && lost.length > 0) {
      throw new CairnError('corrupt', 'the index was not rebuilt, because the log is damaged too');
    }
    await rebuildIndex(data);
  }
  if (repair && damaged.length > 0 && lost.length === 0) await markDamaged(data, damaged);
  return usage;
}

/** Marks damaged blobs as missing, so that the next upload or backup of their bytes replaces them. Clears wrong marks. */
async function markDamaged(data: string, blobs: readonly BlobHash[]): Promise<void> {
  const machine = { clock: systemClock, random: systemRandom, logger: createLogger('silent') };
  const store = await openDataDirectory({ ...machine, config: serverConfig({ data }) });
  try {
    for (const hash of blobs) await store.verify(hash, () => {});
  } finally {
    await store.close();
  }
}

async function cutDamage({ data, report }: CheckDeps, names: readonly string[]): Promise<void> {
  const directory = join(data, 'meta');
  // A Raft member has no `meta/`: it gets its metadata from its peers.
  if (!names.includes('meta')) return;
  const [cut, table] = [await damagedChanges(directory), await findDamagedTable(directory)];
  if (cut === undefined && table === undefined) return;
  // Distrust the metadata first, so that GC keeps the blobs that only the lost changes reference.
  await distrustMetadata(knownMetadataFile(data));
  if (table !== undefined) {
    const advice = 'the server now starts, but names in that block may be wrong or missing';
    report({ where: relative(data, table.path), what: table.what, advice });
  }
  if (cut === undefined) return;
  await cutChanges(directory);
  const advice = 'the metadata was truncated before that change, and all later changes are lost';
  report({ where: relative(data, cut.path), what: cut.what, advice });
}

function isOfIndex(path: string): boolean {
  return path.startsWith('index');
}

async function checkStoreFile({ data, report }: CheckDeps): Promise<void> {
  try {
    await readStoreId({ fs, directory: data });
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    report({ where: 'CAIRN', what: 'the file is damaged', advice: 'copy it from a backup, or from any other store' });
  }
}

async function checkLoss({ data, report }: CheckDeps, names: readonly string[]): Promise<void> {
  if (names.includes(logProgressFile) && readLogProgress(data) === undefined) {
    report({ where: logProgressFile, what: "the record of the log's end is damaged", ...derived });
  }
  const { pending } = await LogLoss.open(fs, data);
  if (pending === undefined) return;
  const advice = 'put the files of log/ back if you have them, start the server, and run `cairn gc --accept-loss`';
  report({ where: logLossFile, what: `the log has lost records (${pending.what})`, advice });
}

async function checkSavedTables({ data, report }: CheckDeps, names: readonly string[]): Promise<void> {
  for (const stop of ['clean', 'none'] as const) {
    const path = tablePath(data, stop);
    const where = relative(data, path);
    if (names.includes(where) && (await loadTable(fs, path)) === undefined) {
      report({ where, what: 'the saved table is damaged', ...derived });
    }
  }
}

async function checkLeasesFile({ data, report }: CheckDeps, names: readonly string[]): Promise<void> {
  if (!names.includes('promises') || (await readLeases(data)) !== undefined) return;
  const what = "the cache's saved leases and LRU order are damaged";
  report({ where: 'promises', what, ...derived });
}

function checkReachedRevision({ data, report }: CheckDeps): void {
  for (const where of evidenceFiles('metadata-reached')) {
    if (!existsSync(join(data, where)) || readProgress(join(data, where)).length > 0) continue;
    report({ where, what: 'the record of the last metadata revision is damaged', ...derived });
  }
}

async function checkScrubRecord({ data, report }: CheckDeps): Promise<void> {
  await scrubFile(fs, data)
    .read()
    .catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      const what = "the record of the scrubber's progress is damaged";
      report({ where: 'scrub', what, ...derived });
    });
}

function flawFinding(data: string, { path, offset, length, isLoss }: LogFlaw): Finding {
  return {
    where: `${relative(data, path)}, bytes ${offset}-${offset + length - 1}`,
    what: isLoss ? 'this range is damaged, and may have held blobs' : 'unused bytes in this range have changed',
    advice: isLoss ? 'store the blobs that are reported as damaged or missing again' : 'check the disk',
  };
}

/** Checks the blobs, and the index against them. */
async function checkIndexed(
  deps: CheckDeps,
  lost: readonly LogFlaw[],
  onFlaw: (flaw: LogFlaw) => void,
  { expect, advance }: ReadProgress,
): Promise<CheckedBlobs> {
  const { data, wasClosed, report } = deps;
  const check = (indexedTo: LogPosition | undefined) =>
    checkBlobs({ fs, directory: data, random: systemRandom, wasClosed, indexedTo, onFlaw, onRead: advance });
  const directory = join(data, 'index');
  if ((await fs.list(directory)).length === 0) return check(undefined);
  let blobs: CheckedBlobs | undefined;
  await withLevelView(deps, directory, derived, async (copy) => {
    let index: IndexDb | undefined;
    try {
      index = await levelIndexHome(copy).open(async () => {});
      expect((await index.usage()).bytes);
      const checked = await check(await index.position());
      blobs = checked;
      let same = 0;
      let other = 0;
      for await (const entries of index.entries()) {
        for (const { hash, row } of entries) {
          const outcome = compareRow(checked, hash, row);
          if (outcome === 'same') same++;
          // If the record is in a damaged range, only the index still identifies its blob.
          if (outcome !== 'other') continue;
          if (!lost.some((flaw) => holds(flaw, row))) other++;
          // A key record is not a blob that a client could store again.
          else if (!row.keyRecord) checked.damaged.set(hashKey(hash), { hash, what: 'its record is damaged' });
        }
      }
      checked.table.forEach((hash) => {
        if (!checked.late.has(hashKey(hash))) same--;
      });
      if (other > 0 || same !== 0) {
        report({ where: 'index', what: 'the index does not match the log', ...derived });
      }
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      report({ where: 'index', what: (error as CairnError).message, ...derived });
    } finally {
      await index?.close();
    }
  });
  return blobs ?? check(undefined);
}

function holds({ segment, offset, length }: LogFlaw, place: LogPosition): boolean {
  return place.segment === segment && place.offset >= offset && place.offset < offset + length;
}

async function reportDamagedBlobs(deps: CheckDeps, blobs: CheckedBlobs, names: readonly string[]): Promise<void> {
  const referrers = await checkGroupOrLocal(deps, blobs, names);
  const about = ({ referrer }: Pick<ReferencedDamage, 'referrer'>) => `referenced by ${referrer}`;
  const byKeyRecords = new Map<string, ReferencedDamage>();
  for await (const record of blobs.damaged.size > 0 ? blobs.keyRecords() : []) {
    const hash = dataKinds.referenceIn(record);
    if (hash && blobs.damaged.has(hashKey(hash))) byKeyRecords.set(hashKey(hash), { hash, referrer: 'a cache key' });
  }
  for (const [key, { hash, what }] of blobs.damaged) {
    const reference = referrers?.get(key) ?? byKeyRecords.get(key);
    const use =
      referrers === undefined ? 'its references are unknown' : reference ? about(reference) : 'not referenced';
    deps.report({
      where: formatHash(hash),
      what: `the blob is damaged (${what}); ${use}`,
      advice: 'store the same bytes again once the server is running',
    });
  }
  for (const [key, reference] of referrers ?? []) {
    if (blobs.damaged.has(key)) continue;
    const advice = 'store the same bytes again once the server is running';
    deps.report({ where: formatHash(reference.hash), what: `the blob is missing; ${about(reference)}`, advice });
  }
}

/** Checks the local metadata, or a Raft member's copy. Also returns undefined if the metadata is in etcd. */
async function checkGroupOrLocal(deps: CheckDeps, blobs: CheckedBlobs, names: readonly string[]) {
  const { data, wasClosed, report } = deps;
  const checkLocal = () => (names.includes('meta') ? checkMetadata(deps, join(data, 'meta'), blobs) : undefined);
  if (!names.includes('raft')) return checkLocal();
  const directory = join(data, 'raft/log');
  const onFlaw = ({ path }: Pick<LogFlaw, 'path'>) => {
    const advice = 'delete the directory raft/ and let this node rejoin its group, or restore a backup';
    report({ where: relative(data, path), what: "the node's Raft log is damaged", advice });
  };
  const onRecord = (_record: unknown, payload: Uint8Array | undefined) => {
    if (payload === undefined) onFlaw({ path: directory });
  };
  await checkLog({ fs, directory, wasClosed, onFlaw, onRecord });
  const databases = (await fs.list(join(data, 'raft/state'))).filter((name) => /^\d+$/.test(name));
  const newest = databases.map(Number).sort((a, b) => b - a)[0];
  // A node that has not reached its group yet still has its local metadata.
  if (newest === undefined) return checkLocal();
  return checkMetadata(deps, join(data, 'raft/state', String(newest)), blobs);
}
