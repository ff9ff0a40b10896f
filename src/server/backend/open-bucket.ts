// Opens a bucket's store, and the metadata that holds its commit log. The data directory only caches blobs.

import { access, constants, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { refuseBackups } from '../../backup/saved-metadata.js';
import { closingOnFailure } from '../../base/async/closers.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { systemCode } from '../../base/node/system-error.js';
import { decodeText } from '../../base/text/decode-text.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { type ObjectStoreDeps, openObjectStore } from '../../lib/object-store/open-object-store.js';
import { tracedObjects } from '../../lib/object-store/traced-objects.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { refuseNestedPrefix } from '../../store/bucket/format/nested-prefix.js';
import { levelKeyBlocksHome } from '../../store/bucket/keys/key-blocks.js';
import { openBucketStore } from '../../store/bucket/open-bucket-store.js';
import { levelIndexHome } from '../../store/cas/rows/level-index.js';
import { openStoreFile } from '../../store/cas/store-file.js';
import { areBlobsOnNodes } from '../../store/replicated/placement/lost-store.js';
import { type AccountsMark, accountsMarkObject } from '../../store/trust/accounts-mark.js';
import { distrustMetadata, type KnownMetadataStorage, knownMetadataObject } from '../../store/trust/known-metadata.js';
import { type BucketConfig, engineOf } from '../config/config.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { watchBucket } from '../health/watched-bucket.js';
import { BodySenders } from '../threads/body-senders.js';
import { bucketDirectory, hasLog } from './data-directory.js';
import { type OpenedMetadata, openMetadata } from './open-metadata.js';
import type { OpenStoresDeps } from './open-stores.js';
import { refuseOldNodes } from './release-gate.js';
import type { Rollback } from './rollback.js';

/** At shutdown the bucket gets this much longer, so that a database that is down cannot prevent the last objects. */
export const shutdownBucketMilliseconds = 2000;

export interface OpenBucketDeps extends Omit<OpenStoresDeps, 'quota'> {
  readonly bucket: BucketConfig;
  /** Receives the bucket's health check once the store is open. */
  readonly monitor?: Pick<HealthMonitor, 'add'>;
  /** Returns the blobs that a client or a write in flight on this node holds. */
  findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<readonly BlobHash[]>;
  /** Undefined unless the server is a cache. */
  readonly use: BlobUse | undefined;
  /** A guest has no clients, and only does maintenance. */
  readonly isGuest?: boolean;
  /** See `StoreIdDeps`. */
  readonly adoptsBucket?: boolean;
}

export interface OpenedBucket {
  readonly store: BucketStore;
  readonly metadata: OpenedMetadata;
  readonly knownMetadata: KnownMetadataStorage;
  readonly accountsMark: AccountsMark;
  readonly bodySenders: BodySenders;
}

/** Closing the metadata closes the store first. */
export async function openBucket(deps: OpenBucketDeps): Promise<OpenedBucket> {
  const { config, bucket, logger, clock, random, tracer, setReadOnly, findHeld, use, isGuest, adoptsBucket } = deps;
  const { data } = config;
  const bodySenders = new BodySenders();
  const opened =
    bucket.objects ?? (await openObjects(bucket.url, { ...deps, prepareBody: bodySenders.prepareBody }, true));
  const { objects, check } = watchBucket(tracedObjects(opened, tracer), clock, deps.random);
  const storeFile = await openStoreFile({ fs: nodeFileSystem, directory: data, random });
  return closingOnFailure(async (closers) => {
    closers.add(() => storeFile.release());
    closers.add(() => objects.close());
    const { shutdownDeadline } = deps;
    let cancelDisconnect = () => {};
    closers.add(() => cancelDisconnect());
    shutdownDeadline?.addEventListener('abort', () => {
      cancelDisconnect = clock.after(shutdownBucketMilliseconds, () => void objects.close());
    });
    await refuseBackups(objects);
    if (await hasLog(data)) {
      throw new CairnError(
        'failed_precondition',
        `${data} has local blobs, which --store would hide: use another --data, or omit --store`,
      );
    }
    const metadata = await openMetadata({
      config,
      logger,
      clock,
      tracer,
      tasks: deps.tasks,
      watch: deps.watch,
      shutdownDeadline,
      onWaiting: deps.onWaiting,
      onEngineRequest: deps.onEngineRequest,
      setReadOnly: (...why) => setReadOnly('metadata', ...why),
    });
    closers.add(() => metadata.close());
    if (await areBlobsOnNodes(metadata.kv)) {
      throw new CairnError(
        'failed_precondition',
        'this metadata belongs to servers with blobs on their own disks, which could no longer start: use other metadata, ' +
          'such as another --etcd-prefix or --postgres-schema, or omit --store',
      );
    }
    await refuseOldNodes({ config, logger, clock, random, kv: metadata.kv });
    const directory = bucketDirectory(data);
    await nodeFileSystem.makeDirectory(directory);
    const { freeBytes } = await diskSpaceOf(directory);
    const store = await openBucketStore({
      kv: metadata.kv,
      metadataLocation: metadata.location,
      isMetadataShared: engineOf(config).isShared,
      objects,
      clock,
      random,
      tasks: deps.tasks,
      directory,
      fs: nodeFileSystem,
      nodeName: config.nodeId,
      index: levelIndexHome(join(directory, 'index')),
      // A guest checks or rebuilds the bucket, and must not rely on copies.
      keyBlocks: isGuest ? undefined : levelKeyBlocksHome(join(directory, 'keys')),
      // Leaves half of the free space to other users of the disk.
      cacheBytesMax: Math.min(bucket.cacheBytesMax, Math.floor(freeBytes / 2)),
      scrubIntervalSeconds: bucket.scrubIntervalSeconds,
      commitWindowMilliseconds: bucket.commitWindowMilliseconds,
      keepDeletedSeconds: bucket.keepDeletedSeconds,
      indexMemoryBytes: config.indexMemoryBytes,
      maintenanceIntervalMilliseconds: config.maintenanceIntervalMilliseconds,
      shutdownDeadline,
      findHeld,
      use,
      isGuest,
      adoptsBucket,
      compressesChunks: config.compressionAtRest,
      report: (level, message, details) => logger[level](details, message),
    });
    closers.add(() => store.close());
    deps.monitor?.add(check);
    const knownMetadata = knownMetadataObject(objects, clock);
    const rolledBack = metadata.rolledBack?.then(async (rollback) => {
      await resultWithin(
        clock,
        bucketLimits.bucketTimeoutMilliseconds,
        recordRollback(rollback, store, knownMetadata),
      ).catch((err: unknown) => logger.warn({ err }, 'recording the loss in the bucket failed'));
      return rollback;
    });
    return {
      store,
      bodySenders,
      metadata: { ...metadata, rolledBack, close: () => closers.close() },
      knownMetadata,
      accountsMark: accountsMarkObject(objects, () => store.untilCurrent()),
    };
  });
}

/** Leaves what this server has seen in the bucket, for the servers that start next. A copy of the metadata must leave nothing. */
async function recordRollback(
  { lost }: Rollback,
  { latestFence: fence }: BucketStore,
  knownMetadata: KnownMetadataStorage,
): Promise<void> {
  if (lost === 'liveness' || fence.isSuperseded) return;
  if (lost === 'data') await distrustMetadata(knownMetadata);
  if (fence.isCurrent) await fence.requestRecovery();
}

/** Opens the objects below an `s3://` URL, with the settings of this process. */
export async function openObjects(
  url: string,
  {
    clock,
    random,
    onEngineRequest,
    prepareBody,
  }: Pick<ObjectStoreDeps, 'clock' | 'random' | 'onEngineRequest' | 'prepareBody'>,
  isWritable: boolean,
): Promise<ObjectStore> {
  const open = (location: string) =>
    openObjectStore(location, { clock, random, onEngineRequest, prepareBody, ...objectStoreEnvironment });
  if (isWritable) await refuseNestedPrefix(url, open);
  return open(url);
}

/** The sources of the object store's credentials, region and endpoint. */
export const objectStoreEnvironment = {
  variables: process.env,
  homeDirectory: homedir(),
  async readTextFile(path: string, isDefault = false): Promise<string | undefined> {
    try {
      return decodeText(await readFile(path));
    } catch (cause) {
      if (systemCode(cause) === 'ENOENT') return undefined;
      // A service may have no home that it can enter, as under systemd's ProtectHome.
      if (
        isDefault &&
        (await access(homedir(), constants.X_OK).then(
          () => false,
          () => true,
        ))
      )
        return undefined;
      throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
    }
  },
};
