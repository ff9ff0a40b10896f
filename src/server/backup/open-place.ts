// Opens where backups are: a data directory of their own, or a bucket.

import { BackupPlace, type PlaceStore } from '../../backup/backup-place.js';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import { LocalStore } from '../../cas/local-store.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import type { FileSystem } from '../../log/file-system.js';
import { nodeFileSystem, privateFileSystem } from '../../log/node-file-system.js';
import type { KvStore } from '../../meta/kv.js';
import { openObjectStore } from '../../objects/open-object-store.js';
import { MetadataWitness } from '../../retain/known-metadata.js';
import { serverConfig } from '../config.js';
import { knownMetadataFile } from '../known-metadata-file.js';
import { createLogger } from '../logger.js';
import { forgetReachedRevision } from '../metadata-progress.js';
import { surroundings } from '../open-bucket.js';
import { openStores } from '../open-stores.js';
import { makePrivateDirectory, warnIfOpen } from '../private-directory.js';
import { rootKinds } from '../root-kinds.js';
import { openBucketBackup } from './bucket-backup.js';

const machine = { clock: systemClock, random: systemRandom };

/**
 * `place` is a directory, or `s3://BUCKET/FOLDER`. `isWritten`: a place that is new is made; otherwise it is `not_found`. Throws
 * `failed_precondition` when the place has other things, or another process uses it.
 */
export async function openPlace(place: string, isWritten: boolean): Promise<BackupPlace> {
  const open = place.startsWith('s3://') ? openBucket : openDirectory;
  return BackupPlace.open({ ...machine, ...(await open(place, isWritten)), kinds: rootKinds });
}

async function openBucket(url: string, isWritten: boolean): Promise<PlaceStore> {
  const objects = await openObjectStore(url, { ...machine, ...surroundings });
  return openBucketBackup({ ...machine, objects, isWritten, logger: createLogger('warn') });
}

async function openDirectory(data: string, isWritten: boolean): Promise<PlaceStore> {
  const names = await nodeFileSystem.list(data);
  if (!isWritten && !names.includes('CAIRN')) throw new CairnError('not_found', `there is no backup in ${data}`);
  // The blobs of a backup include the hashes of passwords.
  if (names.length === 0) await makePrivateDirectory(data);
  const place = await openStopped(data, privateFileSystem);
  await warnIfOpen(createLogger('warn'), data);
  return place;
}

/** Opens a data directory that no server has open, or makes it. */
export async function openStopped(data: string, fs?: FileSystem): Promise<PlaceStore> {
  const logger = createLogger('warn');
  const { store, metadata } = await openStores({
    ...{ ...machine, config: serverConfig({ data }), logger, fs },
    setReadOnly: () => {},
  });
  return {
    ...{ store, kv: metadata.kv, notes: store instanceof LocalStore ? store.notes : undefined },
    async compact() {
      if (!(store instanceof LocalStore)) return;
      // Each time gives back the space of one file.
      for (let before = Number.POSITIVE_INFINITY; store.deadBytes() < before; await store.compact())
        before = store.deadBytes();
    },
    close: () => metadata.close().finally(() => store.close()),
  };
}

/** Has a server collect by this metadata from now on, also where it had other before. */
export async function trustMetadata(data: string, kv: KvStore): Promise<void> {
  const id = await ensureClusterId(kv, systemRandom);
  await forgetReachedRevision(data);
  await new MetadataWitness({ kv, id, place: knownMetadataFile(data) }).trust();
}
