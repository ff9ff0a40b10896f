// Opens a backup repository, which is a dedicated data directory or a bucket.

import { join } from 'node:path';
import { accountPrefix } from '../../../api/auth/account-records.js';
import { BackupRepository, type RepositoryStore } from '../../../backup/repository.js';
import { closingOnFailure } from '../../../base/async/closers.js';
import { systemClock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { makeScratchDirectory } from '../../../base/node/scratch-directory.js';
import { systemRandom } from '../../../base/random.js';
import type { KeyRecordStore } from '../../../base/store/key-record-store.js';
import { ensureClusterId } from '../../../cluster/cluster-id.js';
import { copyLevelFiles } from '../../../lib/leveldb/level-files.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { nodeFileSystem, ownFileSystem, privateFileSystem } from '../../../lib/log/node-file-system.js';
import { makePrivateDirectory, warnIfOpen } from '../../../lib/log/private-directory.js';
import { currentRevision } from '../../../meta/current-revision.js';
import { prefixRange } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { KvState } from '../../../meta/kv-state.js';
import { LevelKv } from '../../../meta/level-kv.js';
import { openLevelRowDb } from '../../../meta/level-row-db.js';
import { OfflineSavings } from '../../../savings/offline-savings.js';
import { openReadOnlyStore } from '../../../store/cas/fsck/read-only-store.js';
import { outboardsDirectory } from '../../../store/cas/outboards/outboard-paths.js';
import { openStoreFile } from '../../../store/cas/store-file.js';
import { localForms } from '../../../store/copy/local-forms.js';
import { accountsMarkFile } from '../../../store/trust/accounts-mark.js';
import { knownMetadataFile } from '../../../store/trust/known-metadata.js';
import { forgetReachedRevision } from '../../../store/trust/metadata-progress.js';
import { isReadOnly } from '../../backend/data-directory.js';
import { localSavings } from '../../backend/local-backend.js';
import { openObjects } from '../../backend/open-bucket.js';
import { openStores } from '../../backend/open-stores.js';
import { serverConfig } from '../../config/config.js';
import { createLogger } from '../../config/logger.js';
import { dataKinds } from '../../data-kinds.js';
import { openBucketBackup } from './bucket-backup.js';

const machine = { clock: systemClock, random: systemRandom };

/**
 * `location` is a directory, or `s3://BUCKET/FOLDER`. A missing repository is created if `isWritable`, and is
 * `not_found` otherwise. Throws `failed_precondition` if the location holds other data, or another process is using it.
 */
export async function openRepository(location: string, isWritable: boolean): Promise<BackupRepository> {
  const open = location.startsWith('s3://') ? openBucket : openDirectory;
  return BackupRepository.open({ ...machine, ...(await open(location, isWritable)), kinds: dataKinds });
}

async function openBucket(url: string, isWritable: boolean): Promise<RepositoryStore> {
  const objects = await openObjects(url, machine, isWritable);
  return openBucketBackup({ ...machine, objects, isWritable, logger: createLogger('warn') });
}

async function openDirectory(data: string, isWritable: boolean): Promise<RepositoryStore> {
  const names = await nodeFileSystem.list(data);
  if (!isWritable && !names.includes('CAIRN')) throw new CairnError('not_found', `there is no backup in ${data}`);
  if (!isWritable && (await isReadOnly(data))) return openReadOnly(data);
  // The blobs of a backup include password hashes.
  if (names.length === 0) await makePrivateDirectory(data);
  // An empty directory of another user, such as a mounted disk, does not make a new repository that user's.
  if (!names.includes('CAIRN'))
    await (await openStoreFile({ fs: ownFileSystem, directory: data, random: systemRandom })).release();
  const repository = await openStopped(data, privateFileSystem);
  await warnIfOpen(createLogger('warn'), data);
  return repository;
}

/** LevelDB writes when it is opened, so this opens a copy of the metadata, with links to the large files. */
async function openReadOnly(directory: string): Promise<RepositoryStore> {
  return closingOnFailure(async (closers) => {
    const copy = await makeScratchDirectory();
    closers.add(() => nodeFileSystem.removeDirectory(copy));
    await copyLevelFiles(join(directory, 'meta'), copy);
    const kv = new LevelKv(await KvState.open(await openLevelRowDb(copy)), 'backup');
    closers.add(() => kv.close());
    const store = await openReadOnlyStore({ fs: nodeFileSystem, directory, random: systemRandom });
    closers.add(() => store.close());
    return {
      store,
      kv,
      forms: localForms(store, store.encodings),
      compact: async () => {},
      close: () => closers.close(),
    };
  });
}

/** Opens or creates a data directory. No server may have it open. */
export async function openStopped(
  data: string,
  fs?: FileSystem,
): Promise<RepositoryStore & { readonly keyRecords: KeyRecordStore; readonly savings: OfflineSavings }> {
  const logger = createLogger('warn');
  const { store, metadata } = await openStores({
    ...machine,
    config: serverConfig({ data }),
    logger,
    fs,
    setReadOnly: () => {},
  });
  return {
    store,
    kv: metadata.kv,
    keyRecords: store.keyRecords,
    forms: localForms(store, store.encodings),
    savings: new OfflineSavings({ store, kv: metadata.kv, backend: localSavings(store) }),
    listDamaged: async (options) => (store.damagedCount > 0 ? store.listDamaged(options) : []),
    async compact() {
      // A repository compacts only after it has read the references of all its snapshots.
      await store.acceptLoss();
      // Large writes create outboards, which a repository neither reads nor sweeps.
      await nodeFileSystem.removeDirectory(outboardsDirectory(data));
      // Each compaction reclaims one segment.
      for (let before = Number.POSITIVE_INFINITY; store.deadBytes() < before; await store.compact())
        before = store.deadBytes();
    },
    close: () => metadata.close().finally(() => store.close()),
  };
}

/** Marks this metadata as trusted for GC, even if the directory belonged to other metadata before. */
export async function trustMetadata(data: string, kv: KvStore): Promise<void> {
  const id = await ensureClusterId(kv, systemRandom);
  if ((await kv.count(prefixRange(accountPrefix))) > 0) await accountsMarkFile(data).set();
  await forgetReachedRevision(data);
  await knownMetadataFile(data).write({ id, revision: await currentRevision(kv) });
}
