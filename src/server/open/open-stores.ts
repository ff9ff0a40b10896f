// Opens a server's local store and metadata. Opening them needs some disk space. If the disk is full and has no
// reserve, as in a directory that an older release has filled, the blob index is deleted to free space for the
// metadata.

import type { BlobStore } from '../../base/blob-store.js';
import { type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { Quota } from '../../base/quota.js';
import type { Tracer } from '../../base/tracer.js';
import { textKey } from '../../meta/keys.js';
import { refuseWithoutBucket } from '../../store/bucket/format/store-id.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { lateIndexHome } from '../../store/cas/rows/late-index.js';
import { generationsPrefix } from '../../store/replicated/placement/store-generation.js';
import { trackProgress } from '../../store/trust/metadata-progress.js';
import { isExternalEngine, type ServerConfig } from '../config/config.js';
import { type DataDirectoryDeps, openDataDirectory } from './data-directory.js';
import { refuseMissingMetadata } from './lost-accounts.js';
import { type MetadataDeps, type OpenedMetadata, openMetadata } from './open-metadata.js';
import { refuseUnfinishedRestore } from './unfinished-restore.js';

export interface OpenStoresDeps extends Pick<DataDirectoryDeps, 'logger' | 'clock' | 'random' | 'fs'> {
  readonly config: ServerConfig;
  readonly tracer?: Tracer | undefined;
  readonly quota?: Quota | undefined;
  /** Called with a reason when a component refuses writes, and without one when it accepts them again. */
  setReadOnly(source: string, reason: ErrorCode | undefined, message?: string): void;
  readonly onWaiting?: MetadataDeps['onWaiting'];
}

export interface OpenedStores {
  readonly store: LocalStore;
  readonly metadata: OpenedMetadata;
}

/** Like `openStores`, but refuses a half-restored directory and detects a rollback of the metadata. */
export async function openServedStores(deps: OpenStoresDeps): Promise<OpenedStores> {
  const { config, logger, clock } = deps;
  await refuseUnfinishedRestore(config.data);
  await refuseMissingMetadata(config);
  const opened = await openStores(deps);
  const onFailed = (err: unknown) => logger.warn({ err }, 'recording the metadata revision failed');
  try {
    const { store, metadata } = opened;
    const ownKey = isExternalEngine(config) ? textKey(generationsPrefix + config.nodeId) : undefined;
    const { kv, stop } = await trackProgress({ data: config.data, kv: metadata.kv, clock, ownKey, onFailed });
    return { store, metadata: { ...metadata, kv, close: () => metadata.close().finally(stop) } };
  } catch (error) {
    await opened.metadata.close().finally(() => opened.store.close());
    throw error;
  }
}

export async function openStores(deps: OpenStoresDeps): Promise<OpenedStores> {
  let isOpen = false;
  const opened = await open(deps).catch((err) => {
    if (errorCode(err) !== 'no_space') throw err;
    deps.logger.warn(
      { err },
      'the disk is full: starting without the index, which will be rebuilt when there is free space',
    );
    // Until there is enough space for the index, the remaining space is kept for deletions.
    const hasSpace = async () => (await diskSpaceOf(deps.config.data)).freeBytes >= limits.levelOpeningBytes;
    return open(deps, (home) => lateIndexHome(home, async () => isOpen && hasSpace()));
  });
  isOpen = true;
  return opened;
}

async function open(deps: OpenStoresDeps, adaptIndex?: (home: IndexHome) => IndexHome): Promise<OpenedStores> {
  const { config, logger, clock, random, quota, fs, setReadOnly } = deps;
  const store = await openDataDirectory({
    config,
    logger,
    clock,
    random,
    quota,
    fs,
    ...(adaptIndex && { adaptIndex }),
    isOnlyCopy: config.meta === 'level' && quota === undefined,
    onSyncFailure: () => setReadOnly('store', 'storage'),
    onFull: (isFull) => setReadOnly('disk', isFull ? 'no_space' : undefined),
  });
  return { store, metadata: await openMetadataFor(store, deps, () => store.makeSpace()) };
}

/** Opens the metadata of a store that is not a bucket. Closes the store if that fails. */
export async function openMetadataFor(
  store: BlobStore,
  deps: OpenStoresDeps,
  makeSpace?: () => Promise<void>,
): Promise<OpenedMetadata> {
  const { config, logger, clock, tracer, onWaiting, setReadOnly } = deps;
  try {
    const metadata = await openMetadata({
      config,
      logger,
      clock,
      tracer,
      onWaiting,
      makeSpace,
      setReadOnly: (...why) => setReadOnly('metadata', ...why),
    });
    await refuseWithoutBucket(metadata.kv).catch(async (error) => {
      await metadata.close();
      throw error;
    });
    return metadata;
  } catch (error) {
    await store.close();
    throw error;
  }
}
