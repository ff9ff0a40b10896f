// Opens a backup repository, which is a dedicated data directory or a bucket.

import { BackupRepository, type RepositoryStore } from '../../../backup/repository.js';
import { systemClock } from '../../../base/clock.js';
import { systemRandom } from '../../../base/random.js';
import { openObjects } from '../../backend/open-bucket.js';
import { createLogger } from '../../config/logger.js';
import { dataKinds } from '../../data-kinds.js';
import { openBucketBackup } from './bucket-backup.js';
import { type DirectoryBackupDeps, openDirectoryBackup } from './directory-backup.js';

const machine = { clock: systemClock, random: systemRandom };

type Reports = Pick<DirectoryBackupDeps, 'onWarning' | 'onFlaw' | 'beforeCreating'>;

/**
 * `location` is a directory, or `s3://BUCKET/FOLDER`. A missing repository is created if `isWritable`, and is
 * `not_found` otherwise. Throws `failed_precondition` if the location holds other data, or another process is using it.
 */
export async function openRepository(
  location: string,
  isWritable: boolean,
  reports: Reports = { onWarning: () => {}, onFlaw: () => {} },
): Promise<BackupRepository> {
  const opened = location.startsWith('s3://')
    ? await openBucket(location, isWritable, reports)
    : await openDirectoryBackup({ data: location, isWritable, ...reports });
  return BackupRepository.open({ ...machine, ...opened, kinds: dataKinds });
}

async function openBucket(
  url: string,
  isWritable: boolean,
  { onFlaw, beforeCreating }: Reports,
): Promise<RepositoryStore> {
  const objects = await openObjects(url, machine, isWritable);
  // The commands report damage in their own words.
  return openBucketBackup({ ...machine, objects, isWritable, onFlaw, beforeCreating, logger: createLogger('silent') });
}
