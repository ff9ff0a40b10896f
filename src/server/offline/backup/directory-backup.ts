// Opens a backup repository in a directory, and first rebuilds what is damaged and can be derived: `meta/` from the
// file `snapshots` and the reverse, and `CAIRN`. The store rebuilds its own index. On read-only media nothing changes,
// and the metadata is rebuilt in a scratch directory.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { newRepositoryAdvice, type RepositoryStore } from '../../../backup/repository.js';
import {
  isBehind,
  listOf,
  readSnapshotList,
  rebuildFromList,
  type SnapshotList,
  snapshotListFile,
  writeSnapshotList,
} from '../../../backup/snapshot-list.js';
import { closingOnFailure } from '../../../base/async/closers.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { makeScratchDirectory } from '../../../base/node/scratch-directory.js';
import { systemCode } from '../../../base/node/system-error.js';
import { systemRandom } from '../../../base/random.js';
import { changeLogs, checkLevelFiles, copyLevelFiles, damagedTable } from '../../../lib/leveldb/level-files.js';
import { nodeFileSystem, ownFileSystem, privateFileSystem } from '../../../lib/log/node-file-system.js';
import { makePrivateDirectory, warnIfOpen } from '../../../lib/log/private-directory.js';
import { replaceFile } from '../../../lib/log/replace-file.js';
import { LevelKv } from '../../../meta/level-kv.js';
import { openReadOnlyStore } from '../../../store/cas/fsck/read-only-store.js';
import { tablePath } from '../../../store/cas/load-known.js';
import { lockStore, openStoreFile, readStoreId, replaceStoreFile } from '../../../store/cas/store-file.js';
import { localForms } from '../../../store/copy/local-forms.js';
import { isReadOnly } from '../../backend/data-directory.js';
import { dataKinds } from '../../data-kinds.js';
import { openStopped } from './open-stopped.js';

export interface DirectoryBackupDeps {
  readonly data: string;
  readonly isWritable: boolean;
  onWarning(message: string): void;
  /** Called for each damaged file of the repository itself, with a sentence that also says what has become of it. */
  onFlaw(message: string): void;
  /** Called if there is no repository, before anything is written. It throws to refuse a new one. */
  readonly beforeCreating?: (() => void) | undefined;
}

/** Marks metadata that was damaged while there was no list. It is empty, so that it fits on a full disk. */
const distrustedFile = 'meta-distrusted';

const trustAdvice =
  'run `cairn backup REPOSITORY --trust-metadata`, which searches for them. If it fails, back up to a new repository';

/** A repository's files, on a writable disk or not. */
interface Medium {
  /** Continues "X was damaged: ". */
  readonly outcome: string;
  /** With `isRebuilt`, the metadata is empty. */
  open(isRebuilt: boolean): Promise<RepositoryStore>;
}

export async function openDirectoryBackup({
  data,
  isWritable,
  onWarning,
  onFlaw,
  beforeCreating,
}: DirectoryBackupDeps): Promise<RepositoryStore> {
  const names = await nodeFileSystem.list(data);
  const exists = names.includes('CAIRN') || (names.includes(snapshotListFile) && names.includes('log'));
  if (!exists && !isWritable) throw new CairnError('not_found', `there is no backup in ${data}`);
  if (!exists) beforeCreating?.();
  // The blobs of a backup include password hashes.
  if (names.length === 0) await makePrivateDirectory(data);
  // An empty directory of another user, such as a mounted disk, does not make a new repository that user's.
  if (!exists) await (await openStoreFile({ fs: ownFileSystem, directory: data, random: systemRandom })).release();

  const isFrozen = !isWritable && (await isReadOnly(data));
  const medium = isFrozen ? readOnlyMedium(data) : writableMedium(data);
  const report = (name: string) => onFlaw(`${join(data, name)} was damaged: ${medium.outcome}`);
  const { list, isListDamaged, damage } = await examine(data, isFrozen, report);
  const isMetadataDamaged = damage !== undefined;
  const isDistrusted = names.includes(distrustedFile) || (list === undefined && isMetadataDamaged);
  if (isDistrusted) {
    // Once LevelDB has compacted the damaged rows, no checksum reveals them.
    if (!isFrozen && !names.includes(distrustedFile))
      await replaceFile(privateFileSystem, join(data, distrustedFile), new Uint8Array(0)).catch(unlessFull);
    const cause = damage ?? `an earlier command took ${join(data, 'meta')} for damaged`;
    const remedy = damage === undefined ? trustAdvice : newRepositoryAdvice;
    onFlaw(`${cause}, so snapshots may be missing, and no backup deletes anything here: ${remedy}`);
  }
  const opened = await (list === undefined
    ? openWithoutList(medium)
    : openWithList(medium, list, isMetadataDamaged, () => report('meta')));
  if (isListDamaged && !isDistrusted) report(snapshotListFile);
  const trust = async () => {
    if (damage !== undefined) throw new CairnError('corrupt', `${damage}: ${newRepositoryAdvice}`);
    await privateFileSystem.remove(join(data, distrustedFile));
    await privateFileSystem.syncDirectory(data);
  };
  if (isFrozen) return isDistrusted ? { ...opened, trust } : opened;
  await warnIfOpen({ warn: (_, message) => onWarning(message) }, data);
  // A list would make the damaged rows count as complete.
  if (isDistrusted) return { ...opened, trust };
  // A repository of an earlier release gets its list from a backup.
  if (!isWritable && list === undefined && !isListDamaged) return opened;

  let saved = list;
  const saveList = async () => {
    const current = await listOf(opened.kv);
    if (current === undefined || JSON.stringify(current) === JSON.stringify(saved)) return;
    try {
      await writeSnapshotList(privateFileSystem, data, current);
      saved = current;
    } catch (error) {
      // A full disk must not stop the prune that frees it. A rebuild allows for an older list.
      unlessFull(error);
    }
  };
  return { ...opened, saveList, close: () => saveList().finally(() => opened.close()) };
}

/** Runs before LevelDB opens anything, since it verifies no checksum, and gives a damaged row a valid one when it compacts. */
async function examine(data: string, isFrozen: boolean, report: (name: string) => void) {
  const directory = { fs: privateFileSystem, directory: data, random: systemRandom };
  const list = await readSnapshotList(nodeFileSystem, data).catch(unlessDamage);
  const id = await readStoreId(directory).catch((error: unknown) => {
    if (!list) throw error;
    return unlessDamage(error);
  });
  // Only an intact list proves that a directory without its `CAIRN` is a repository.
  if (!id && !list) throw new CairnError('failed_precondition', `${data} is not a backup repository`);
  const lock = isFrozen ? undefined : await lockStore(directory);
  try {
    if (!id) {
      if (!isFrozen) await replaceStoreFile(directory);
      report('CAIRN');
    }
    const damage = await damageIn(join(data, 'meta'), existsSync(tablePath(data, 'clean')));
    return { list: list ?? undefined, isListDamaged: list === null, damage };
  } finally {
    await lock?.release();
  }
}

function unlessFull(error: unknown): void {
  if (errorCode(error) !== 'no_space') throw error;
}

/** Returns null for a wrong checksum or a bad sector, and rethrows any other error. */
function unlessDamage(error: unknown): null {
  const cause = error instanceof CairnError ? error.cause : error;
  if (errorCode(error) !== 'corrupt' && systemCode(cause) !== 'EIO') throw error;
  return null;
}

/** Describes the first damaged file of a closed LevelDB. A crash leaves unfinished files, which are no damage. */
async function damageIn(directory: string, wasClosed: boolean): Promise<string | undefined> {
  if (!existsSync(directory)) return undefined;
  try {
    // LevelDB always leaves a write-ahead log, but opens without one.
    if (wasClosed && (await changeLogs(directory)).length === 0) return `${directory} has lost its .log file`;
    const flaw = wasClosed
      ? (await checkLevelFiles(directory, true))[0]
      : await damagedTable(directory, Number.POSITIVE_INFINITY);
    return flaw && `${flaw.path} is damaged (${flaw.what})`;
  } catch (error) {
    // LevelDB reports a missing file when it opens.
    if (systemCode(error) === 'ENOENT') return undefined;
    return unlessDamage(error) ?? `${directory} is damaged (${(error as Error).message})`;
  }
}

function openWithoutList(medium: Medium): Promise<RepositoryStore> {
  return medium.open(false).catch((cause: unknown) => {
    if (errorCode(cause) !== 'corrupt') throw cause;
    const remedy = `it has no intact file \`${snapshotListFile}\` to rebuild from: back up to a new repository. \`cairn fsck --data REPOSITORY\` says whether this one can be repaired`;
    throw new CairnError('corrupt', `the repository is damaged (${(cause as Error).message}), and ${remedy}`, {
      cause,
    });
  });
}

async function openWithList(
  medium: Medium,
  list: SnapshotList,
  isMetadataDamaged: boolean,
  onRebuilt: () => void,
): Promise<RepositoryStore> {
  const open = (isRebuilt: boolean, prepare: (opened: RepositoryStore) => Promise<void>) =>
    closingOnFailure(async (closers) => {
      const opened = await medium.open(isRebuilt);
      closers.add(() => opened.close());
      await prepare(opened);
      return opened;
    });
  const refuseBehind = async ({ kv }: RepositoryStore) => {
    if (await isBehind(kv, list)) throw new CairnError('corrupt', 'the metadata has lost changes');
  };
  const intact = isMetadataDamaged ? null : await open(false, refuseBehind).catch(unlessDamage);
  if (intact !== null) return intact;
  const rebuilt = await open(true, ({ kv, store }) => rebuildFromList(kv, store, dataKinds, list));
  onRebuilt();
  return rebuilt;
}

function writableMedium(data: string): Medium {
  return {
    outcome: 'this command has rebuilt it',
    async open(isRebuilt) {
      if (isRebuilt && existsSync(join(data, 'meta'))) {
        const lock = await lockStore({ fs: privateFileSystem, directory: data });
        try {
          await nodeFileSystem.removeDirectory(join(data, 'meta-damaged'));
          await nodeFileSystem.rename(join(data, 'meta'), join(data, 'meta-damaged'));
        } finally {
          await lock.release();
        }
      }
      return openStopped(data, privateFileSystem);
    },
  };
}

/** LevelDB writes when it is opened, so this opens a copy of the metadata, with links to the large files. */
function readOnlyMedium(directory: string): Medium {
  return {
    outcome: 'this command does without it, and one that can write there rebuilds it',
    open: (isRebuilt) =>
      closingOnFailure(async (closers) => {
        const copy = await makeScratchDirectory();
        closers.add(() => nodeFileSystem.removeDirectory(copy));
        if (!isRebuilt && existsSync(join(directory, 'meta'))) await copyLevelFiles(join(directory, 'meta'), copy);
        const kv = await LevelKv.open({ directory: copy, nodeId: 'backup' });
        closers.add(() => kv.close());
        const store = await openReadOnlyStore({ fs: nodeFileSystem, directory, random: systemRandom });
        closers.add(() => store.close());
        const forms = localForms(store, store.encodings);
        return { store, kv, forms, compact: async () => {}, close: () => closers.close() };
      }),
  };
}
