// Opens the local store in a data directory.

import { existsSync } from 'node:fs';
import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { mib } from '../../base/units.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { nodeFileSystem, privateFileSystem } from '../../lib/log/node-file-system.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { logProgress } from '../../store/cas/log-progress.js';
import { type LocalStoreOptions, openLocalStore } from '../../store/cas/open-local-store.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { levelIndexHome } from '../../store/cas/rows/level-index.js';
import { readReachedRevision } from '../../store/trust/metadata-progress.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';

/** A log segment is sealed when it reaches this size. */
export const segmentBytesTarget = 256 * mib;

export interface DataDirectoryDeps
  extends Runtime,
    Pick<LocalStoreOptions, 'onSyncFailure' | 'onFull' | 'quota' | 'compresses' | 'isOnlyCopy' | 'tasks' | 'watch'> {
  readonly config: Pick<ServerConfig, 'data' | 'durability' | 'indexMemoryBytes' | 'maintenanceIntervalMilliseconds'>;
  /** The default creates files that other users can read, as far as the umask allows. */
  readonly fs?: FileSystem | undefined;
  /** Changes how the index is opened. */
  readonly adaptIndex?: (home: IndexHome) => IndexHome;
}

/** The local directory of a server that is backed by a bucket. */
export function bucketDirectory(data: string): string {
  return join(data, 'bucket');
}

/** Whether the directory has records of local blobs. */
export async function hasLog(data: string): Promise<boolean> {
  return (await nodeFileSystem.list(join(data, 'log'))).some((name) => !name.startsWith('.'));
}

/** Guards commands that work on local blobs: throws `failed_precondition` if the directory's blobs are in a bucket. */
export async function refuseBucket(data: string): Promise<void> {
  const hasFiles = async (directory: string) => (await nodeFileSystem.list(directory)).length > 0;
  if ((await hasLog(data)) || !(await hasFiles(bucketDirectory(data)))) return;
  throw new CairnError(
    'failed_precondition',
    `the blobs of ${data} are in an object store: pass --store, and all other flags of its server`,
  );
}

/** Whether the file system or the directory's mode prevents this process from writing there. */
export function isReadOnly(data: string): Promise<boolean> {
  return access(data, constants.W_OK).then(
    () => false,
    () => true,
  );
}

/** Throws `failed_precondition` if another process has the directory open, or a newer release wrote it. */
export function openDataDirectory({ config, logger, adaptIndex, fs, ...deps }: DataDirectoryDeps): Promise<LocalStore> {
  const index = levelIndexHome(join(config.data, 'index'));
  return openLocalStore({
    ...deps,
    directory: config.data,
    fs: fs ?? nodeFileSystem,
    index: adaptIndex?.(index) ?? index,
    progress: logProgress({
      directory: config.data,
      clock: deps.clock,
      mode: fs === privateFileSystem ? 0o600 : undefined,
      // A server makes `log/` before it first records the metadata's revision.
      isLogGone: !existsSync(join(config.data, 'log')) && readReachedRevision(config.data) !== undefined,
      onFailed: (err) => logger.warn({ err }, "recording the log's end failed"),
    }),
    durability: config.durability,
    indexMemoryBytes: config.indexMemoryBytes,
    tableSaveChangesMin: storeLimits.tableSaveChangesMin,
    segmentBytesTarget,
    maintenanceIntervalMilliseconds: config.maintenanceIntervalMilliseconds,
    report: (level, message, details) => logger[level](details, message),
  });
}
