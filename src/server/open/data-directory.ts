// Opens the store in a data directory on this machine's disk, as the configuration says.

import { access, constants } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Quota } from '../../base/quota.js';
import type { Random } from '../../base/random.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { openLocalStore } from '../../store/cas/open-local-store.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { levelIndexHome } from '../../store/cas/rows/level-index.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';

export interface DataDirectoryDeps {
  readonly config: Pick<ServerConfig, 'data' | 'durability' | 'indexMemoryBytes' | 'maintenanceIntervalMilliseconds'>;
  readonly logger: ReturnType<typeof createLogger>;
  readonly clock: Clock;
  readonly random: Random;
  /** Called once, when the store takes no more writes. */
  readonly onSyncFailure?: (() => void) | undefined;
  /** Told when the disk is full, and when it has room again. */
  readonly onFull?: ((isFull: boolean) => void) | undefined;
  /** By default one whose files other users can read, as the umask allows. */
  readonly fs?: FileSystem | undefined;
  readonly quota?: Quota | undefined;
  /** Changes how the index is opened. */
  readonly adaptIndex?: (home: IndexHome) => IndexHome;
}

/** What a server keeps on this disk whose blobs are in an object store. */
export function bucketDirectory(data: string): string {
  return join(data, 'bucket');
}

/** For what looks at blobs on this disk alone. `failed_precondition` if those of the directory's server are in an object store. */
export async function refuseBucket(data: string): Promise<void> {
  const hasFiles = async (directory: string) => (await nodeFileSystem.list(directory)).length > 0;
  if ((await hasFiles(join(data, 'log'))) || !(await hasFiles(bucketDirectory(data)))) return;
  throw new CairnError(
    'failed_precondition',
    `the blobs of ${data} are in an object store: say which with --store, and all other flags of its server`,
  );
}

/** Whether the file system, or the directory's mode, keeps this process from writing there. */
export function isReadOnly(data: string): Promise<boolean> {
  return access(data, constants.W_OK).then(
    () => false,
    () => true,
  );
}

/** `failed_precondition` when another process has the directory open, or a newer program wrote it. */
export function openDataDirectory({ config, logger, adaptIndex, fs, ...deps }: DataDirectoryDeps): Promise<LocalStore> {
  const index = levelIndexHome(join(config.data, 'index'));
  return openLocalStore({
    ...deps,
    directory: config.data,
    fs: fs ?? nodeFileSystem,
    index: adaptIndex?.(index) ?? index,
    durability: config.durability,
    indexMemoryBytes: config.indexMemoryBytes,
    tableSaveChangesMin: limits.tableSaveChangesMin,
    segmentBytesTarget: limits.segmentBytesTarget,
    maintenanceIntervalMilliseconds: config.maintenanceIntervalMilliseconds,
    report: (level, message, details) => logger[level](details, message),
  });
}
