// A backup repository in a bucket. Only the metadata records which objects are live, and a repository has no server to
// keep it, so it is saved in the bucket too: periodically, and on close. The last saved metadata is always complete,
// because the objects that it references are deleted only after the next save. There may be only one writer; a second
// one is detected when it saves.

import { join } from 'node:path';
import type { RepositoryStore } from '../../../backup/repository.js';
import { SavedMetadata } from '../../../backup/saved-metadata.js';
import { closingOnFailure } from '../../../base/async/closers.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { makeScratchDirectory } from '../../../base/node/scratch-directory.js';
import { uniqueName } from '../../../base/random.js';
import { mib } from '../../../base/units.js';
import { privateFileSystem as fs } from '../../../lib/log/node-file-system.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import { KvState } from '../../../meta/kv-state.js';
import { LevelKv } from '../../../meta/level-kv.js';
import { openLevelRowDb } from '../../../meta/level-row-db.js';
import { OfflineSavings } from '../../../savings/offline-savings.js';
import { nameAfter, sessionsPrefix, storeIdKey } from '../../../store/bucket/format/commit-log-rows.js';
import { storeObject, storeObjectRepair } from '../../../store/bucket/format/store-id.js';
import { endOfSession } from '../../../store/bucket/log/heartbeat.js';
import { openBucketStore } from '../../../store/bucket/open-bucket-store.js';
import { levelIndexHome } from '../../../store/cas/rows/level-index.js';
import { localForms } from '../../../store/copy/local-forms.js';
import { bucketSavings } from '../../backend/bucket-backend.js';
import { serverConfig } from '../../config/config.js';
import { newTaskRunner, type Runtime } from '../../config/runtime.js';

/** How often a backup to an object store saves a checkpoint, from which an interrupted backup resumes. */
const backupSaveMilliseconds = 5 * 60_000;
/** Size of the local disk cache for the objects of a backup being written or read. */
const backupCacheBytesMax = 256 * mib;

export interface BucketBackupDeps extends Runtime {
  /** Closed together with the repository. */
  readonly objects: ObjectStore;
  readonly isWritable: boolean;
  /** Called for each damaged object of the repository itself, with a sentence that also says what has become of it. */
  readonly onFlaw?: (message: string) => void;
  /** Called if there is no repository, before anything is written. It throws to refuse a new one. */
  readonly beforeCreating?: (() => void) | undefined;
}

export async function openBucketBackup(deps: BucketBackupDeps): Promise<RepositoryStore> {
  const { objects, isWritable, clock, random, logger } = deps;
  const directory = await makeScratchDirectory();
  return closingOnFailure(async (closers) => {
    closers.add(() => fs.removeDirectory(directory));
    closers.add(() => objects.close());
    const db = await openLevelRowDb(join(directory, 'meta'));
    const outcome = isWritable
      ? 'this command writes it again'
      : 'this command does without it, and the next backup writes it again';
    const onDamaged = (name: string) => deps.onFlaw?.(`${name} in the bucket is missing or damaged: ${outcome}`);
    const saved = new SavedMetadata({ objects, db, directory, onDamaged });
    const exists = await saved.load().catch(async (error) => {
      await db.close();
      throw error;
    });
    const kv = new LevelKv(await KvState.open(db), 'backup');
    closers.add(() => kv.close());
    if (!exists) {
      if (!isWritable) throw new CairnError('not_found', 'there is no backup in the bucket');
      if ((await objects.get(storeObject)) !== undefined) {
        throw new CairnError(
          'failed_precondition',
          "this prefix holds a server's store, or a repository that has lost its folder saved/: choose another prefix",
        );
      }
      deps.beforeCreating?.();
      // Save the store id before the bucket records it. Otherwise an interruption in between would lock out every later
      // backup.
      await kv.txn({ success: [{ kind: 'put', key: storeIdKey, value: textKey(uniqueName(random)) }] });
      await saved.save();
    }
    // Whoever saved two copies wrote no format that this release does not know, so the object says nothing more.
    const repair = saved.hasCopies ? await storeObjectRepair({ kv, objects }) : undefined;
    if (repair !== undefined) {
      onDamaged(storeObject);
      if (isWritable) await objects.put(storeObject, [repair]);
    }
    const get: ObjectStore['get'] = async (name, ...rest) =>
      repair !== undefined && name === storeObject ? repair : objects.get(name, ...rest);
    // No other process uses this copy of the metadata, so any session in it belongs to an interrupted writer.
    for (const { key } of (await kv.range(prefixRange(textKey(sessionsPrefix)))).items) {
      await kv.txn({ success: endOfSession(nameAfter(sessionsPrefix, key)) });
    }
    await fs.makeDirectory(join(directory, 'bucket'));
    const { indexMemoryBytes, maintenanceIntervalMilliseconds } = serverConfig();
    const store = await openBucketStore({
      kv,
      objects: { ...saved.objects, get },
      clock,
      random,
      fs,
      nodeName: 'backup',
      indexMemoryBytes,
      directory: join(directory, 'bucket'),
      index: levelIndexHome(join(directory, 'index')),
      cacheBytesMax: backupCacheBytesMax,
      // A reader must not modify the bucket.
      maintenanceIntervalMilliseconds: isWritable
        ? maintenanceIntervalMilliseconds
        : bucketLimits.bucketReaderMaintenanceMilliseconds,
      findHeld: async () => [],
      use: undefined,
      isMetadataInBucket: true,
      isReader: !isWritable,
      report: (level, message, details) => logger[level](details, message),
    });
    if (isWritable) {
      closers.add(async () => {
        await kv.compact((await kv.status()).revision);
        await saved.save();
      });
    }
    closers.add(() => store.close());
    if (isWritable) {
      const { isNewer, missing } = await store.takeInventory();
      if (isNewer || missing.length > 0) {
        // A writer was interrupted before it saved its metadata, or objects are lost. The bucket is authoritative.
        await store.rebuild();
        await saved.save();
      }
      const saving = newTaskRunner({ clock, logger }).add({
        name: 'backup-checkpoint',
        intervalMilliseconds: backupSaveMilliseconds,
        retryMilliseconds: backupSaveMilliseconds,
        run: () => saved.save(),
      });
      saving.start();
      closers.add(() => saving.close());
    }
    return {
      store,
      kv,
      forms: localForms(store, store.encodings),
      savings: isWritable ? new OfflineSavings({ store, kv, backend: bucketSavings(store) }) : undefined,
      isForBackups: true,
      isRemote: true,
      listDamaged: (options) => store.listDamaged(options),
      compact: () => store.runMaintenance(),
      close: () => closers.close(),
    };
  });
}
