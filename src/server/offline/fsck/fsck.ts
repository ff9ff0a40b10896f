// Checks a data directory that no server has open: every byte that matters, and whether its parts fit together. It takes the lock,
// and changes nothing, unless it is told to make anew what can be derived.

import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { StoreUsage } from '../../../base/blob-store.js';
import { systemClock } from '../../../base/clock.js';
import { type BlobHash, formatHash, hashKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { systemRandom } from '../../../base/random.js';
import { cutChanges, damagedChanges } from '../../../lib/leveldb/level-files.js';
import { checkLog, type LogFlaw } from '../../../lib/log/check-log.js';
import { nodeFileSystem as fs } from '../../../lib/log/node-file-system.js';
import type { LogPosition } from '../../../lib/log/record.js';
import { type CheckedBlobs, checkBlobs, compareRow } from '../../../store/cas/fsck/check-blobs.js';
import { tablePath } from '../../../store/cas/recovery.js';
import type { IndexDb } from '../../../store/cas/rows/index-db.js';
import { levelIndexHome } from '../../../store/cas/rows/level-index.js';
import { loadTable } from '../../../store/cas/rows/table-file.js';
import { scrubFile } from '../../../store/cas/scrub-record.js';
import { lockStore, readStoreId } from '../../../store/cas/store-file.js';
import { distrustMetadata } from '../../../store/gc/known-metadata.js';
import { serverConfig } from '../../config/config.js';
import { createLogger } from '../../config/logger.js';
import { dataKinds } from '../../data-kinds.js';
import { isReadOnly, openDataDirectory, refuseBucket } from '../../open/data-directory.js';
import { knownMetadataFile } from '../../open/known-metadata-file.js';
import { readPromises } from '../../open/leases-file.js';
import { readReachedRevision } from '../../open/metadata-progress.js';
import { unfinishedRestoreFile } from '../../open/unfinished-restore.js';
import { rebuildIndex } from '../rebuild.js';
import { checkMetadata, type NeedyBlob } from './check-metadata.js';
import { checkOutboards } from './check-outboards.js';
import type { CheckDeps, Finding } from './finding.js';
import { withLevelView } from './level-view.js';

export interface FsckOptions {
  readonly data: string;
  /** Makes anew what is damaged and can be derived from what is whole. */
  readonly repair: boolean;
  /** Has the metadata go back to what it was before the first change that is damaged. Later changes are lost. */
  readonly cutMetadata: boolean;
  /** Called with each thing that is wrong, as it is found. */
  readonly onFinding: (finding: Finding) => void;
  readonly progress: ReadProgress;
}

/** Told how many bytes of blobs there are to read, if that is known, and how many more have been read. */
interface ReadProgress {
  expect(bytes: number): void;
  advance(bytes: number): void;
}

/** The index is worth nothing without the log, and can be made anew from it. */
const derived = { advice: 'the next start makes it anew, and so does --repair', isDerived: true } as const;

/**
 * Returns what the store holds. Throws `failed_precondition` while a server has the directory open, or when its blobs are
 * elsewhere, `not_found` if it is no store.
 */
export async function fsck({ data, repair, cutMetadata, onFinding, progress }: FsckOptions): Promise<StoreUsage> {
  const names = await fs.list(data);
  if (!names.includes('CAIRN')) throw new CairnError('not_found', `${data} is no data directory of a Cairn store`);
  await refuseBucket(data);
  const onlyReads = !repair && !cutMetadata;
  const lock = onlyReads && (await isReadOnly(data)) ? undefined : await lockStore({ fs, directory: data });
  let damaged: BlobHash[];
  const derivedPaths = new Set<string>();
  /** Stretches of the log that may have held blobs. */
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
    await checkSavedTables(deps, names);
    await checkScrubRecord(deps);
    await checkPromises(deps, names);
    checkReachedRevision(deps, names);
    const onFlaw = (flaw: LogFlaw) => {
      if (flaw.isLoss) lost.push(flaw);
      report(flawFinding(data, flaw));
    };
    const blobs = await checkIndexed(deps, lost, onFlaw, progress);
    try {
      await checkNeeds(deps, blobs, names);
      await checkOutboards(deps, blobs);
      usage = blobs.usage;
      damaged = [...blobs.damaged.values()].map(({ hash }) => hash).filter((hash) => !blobs.table.get(hash)?.damaged);
    } finally {
      blobs.close();
    }
    // The server makes these when it needs them.
    for (const path of repair ? derivedPaths : []) if (!isOfIndex(path)) await rm(join(data, path));
  } finally {
    await lock?.release();
  }
  if (repair && [...derivedPaths].some(isOfIndex)) {
    // The saved table knows where the log ended. Otherwise the first damaged record would be taken for the end.
    const isEndKnown = names.includes('table.clean') && !derivedPaths.has('table.clean');
    if (!isEndKnown && lost.length > 0) {
      throw new CairnError(
        'corrupt',
        'the index was not made anew, since the log that it is made from is damaged, too',
      );
    }
    await rebuildIndex(data);
  }
  if (repair && damaged.length > 0 && lost.length === 0) await setAside(data, damaged);
  return usage;
}

/** Makes damaged blobs count as missing, so that the next upload or backup of their bytes replaces them. */
async function setAside(data: string, blobs: readonly BlobHash[]): Promise<void> {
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
  // A node of a group gets its metadata from the others.
  const cut = names.includes('meta') ? await damagedChanges(directory) : undefined;
  if (cut === undefined) return;
  // First, the metadata stops counting as complete: what only the lost changes need must not be collected.
  await distrustMetadata(knownMetadataFile(data));
  await cutChanges(directory);
  const advice = 'the metadata is now as it was before that change, and all later ones are lost';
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
    report({ where: 'CAIRN', what: 'it is damaged', advice: 'take that of a backup, or of any other store' });
  }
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

async function checkPromises({ data, report }: CheckDeps, names: readonly string[]): Promise<void> {
  if (!names.includes('promises') || (await readPromises(data)) !== undefined) return;
  const what = 'it is not known any more which blobs of the cache were used last';
  report({ where: 'promises', what, ...derived });
}

function checkReachedRevision({ data, report }: CheckDeps, names: readonly string[]): void {
  if (!names.includes('metadata-reached') || readReachedRevision(data) !== undefined) return;
  report({ where: 'metadata-reached', what: 'the last revision of the metadata is not known any more', ...derived });
}

async function checkScrubRecord({ data, report }: CheckDeps): Promise<void> {
  await scrubFile(fs, data)
    .read()
    .catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      const what = 'it is not known any more when old blobs were last checked';
      report({ where: 'scrub', what, ...derived });
    });
}

function flawFinding(data: string, { path, offset, length, isLoss }: LogFlaw): Finding {
  return {
    where: `${relative(data, path)}, bytes ${offset}-${offset + length - 1}`,
    what: isLoss ? 'they are damaged, and may have held blobs' : 'some have changed that nothing needs',
    advice: isLoss ? 'store the blobs again that are named as damaged or missing' : 'look after the disk',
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
          // Only the index still knows which blob was there.
          if (outcome !== 'other') continue;
          if (!lost.some((flaw) => holds(flaw, row))) other++;
          // A note is no blob that anybody could store again.
          else if (!row.note) checked.damaged.set(hashKey(hash), { hash, what: 'its record is damaged' });
        }
      }
      checked.table.forEach((hash) => {
        if (!checked.late.has(hashKey(hash))) same--;
      });
      if (other > 0 || same !== 0) {
        report({ where: 'index', what: 'it says of some blobs what the log does not', ...derived });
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

async function checkNeeds(deps: CheckDeps, blobs: CheckedBlobs, names: readonly string[]): Promise<void> {
  const needs = await checkGroupOrLocal(deps, blobs, names);
  const about = ({ neededBy }: Pick<NeedyBlob, 'neededBy'>) => `needed by ${neededBy}`;
  const byNotes = new Map<string, NeedyBlob>();
  for await (const note of blobs.damaged.size > 0 ? blobs.keyRecords() : []) {
    const hash = dataKinds.referenceIn(note);
    if (hash && blobs.damaged.has(hashKey(hash)))
      byNotes.set(hashKey(hash), { hash, neededBy: 'a key of a build tool' });
  }
  for (const [key, { hash, what }] of blobs.damaged) {
    const need = needs?.get(key) ?? byNotes.get(key);
    const use = needs === undefined ? 'nobody knows what needs it' : need ? about(need) : 'nothing needs it';
    deps.report({
      where: formatHash(hash),
      what: `the blob is damaged (${what}); ${use}`,
      advice: 'store the same bytes again once the server runs',
    });
  }
  for (const [key, need] of needs ?? []) {
    if (blobs.damaged.has(key)) continue;
    const advice = 'store the same bytes again once the server runs';
    deps.report({ where: formatHash(need.hash), what: `the blob is missing; ${about(need)}`, advice });
  }
}

/** The metadata of this machine alone, or of a node of a group. Undefined also where it is kept elsewhere. */
async function checkGroupOrLocal(deps: CheckDeps, blobs: CheckedBlobs, names: readonly string[]) {
  const { data, wasClosed, report } = deps;
  const checkLocal = () => (names.includes('meta') ? checkMetadata(deps, join(data, 'meta'), blobs) : undefined);
  if (!names.includes('raft')) return checkLocal();
  const directory = join(data, 'raft/log');
  const onFlaw = ({ path }: Pick<LogFlaw, 'path'>) => {
    const advice = 'delete the folder raft/ and let this node join its group again, or restore a backup';
    report({ where: relative(data, path), what: "the node's Raft log is damaged", advice });
  };
  const onRecord = (_record: unknown, payload: Uint8Array | undefined) => {
    if (payload === undefined) onFlaw({ path: directory });
  };
  await checkLog({ fs, directory, wasClosed, onFlaw, onRecord });
  const databases = (await fs.list(join(data, 'raft/state'))).filter((name) => /^\d+$/.test(name));
  const newest = databases.map(Number).sort((a, b) => b - a)[0];
  // A node that has yet to meet its group has not taken over anything.
  if (newest === undefined) return checkLocal();
  return checkMetadata(deps, join(data, 'raft/state', String(newest)), blobs);
}
