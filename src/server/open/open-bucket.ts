// Opens the blobs of a bucket, and the metadata that gives them their order. The data directory has nothing of them that could be lost.

import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { decodeText } from '../../base/decode-text.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { systemCode } from '../../base/node/system-error.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { openObjectStore } from '../../lib/object-store/open-object-store.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { openBucketStore } from '../../store/bucket/open-bucket-store.js';
import { levelIndexHome } from '../../store/cas/rows/level-index.js';
import { openStoreFile } from '../../store/cas/store-file.js';
import type { KnownMetadataStorage } from '../../store/gc/known-metadata.js';
import { areBlobsOnNodes } from '../../store/replicated/placement/lost-store.js';
import type { BucketConfig } from '../config/config.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { watchBucket } from '../health/watched-bucket.js';
import { Closers } from './closers.js';
import { bucketDirectory } from './data-directory.js';
import { knownMetadataObject } from './known-metadata-object.js';
import { type OpenedMetadata, openMetadata } from './open-metadata.js';
import type { OpenStoresDeps } from './open-stores.js';
import { refuseBackups } from './saved-metadata.js';
import { tracedObjects } from './traced-engines.js';

export interface OpenBucketDeps extends Omit<OpenStoresDeps, 'quota'> {
  readonly bucket: BucketConfig;
  /** Gets the check of the bucket, once the store is open. */
  readonly monitor?: Pick<HealthMonitor, 'add'>;
  /** Those of the parts that clients of this node hold, or that work under way on it needs. */
  findHeld(parts: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** As in `LiveSessionParts`. */
  readonly use: BlobUse | undefined;
  /** As there. */
  readonly isGuest?: boolean;
  /** As in `StoreIdParts`. */
  readonly takesBucket?: boolean;
}

export interface OpenedBucket {
  readonly store: BucketStore;
  readonly metadata: OpenedMetadata;
  readonly knownMetadata: KnownMetadataStorage;
}

/** Closing the metadata closes the store first. */
export async function openBucket(deps: OpenBucketDeps): Promise<OpenedBucket> {
  const { config, bucket, logger, clock, random, tracer, setReadOnly, findHeld, use, isGuest, takesBucket } = deps;
  const { data } = config;
  refuseUnfit(config);
  const opened = bucket.objects ?? (await openObjectStore(bucket.url, { clock, random, ...surroundings }));
  const { objects, check } = watchBucket(tracedObjects(opened, tracer), clock);
  const storeFile = await openStoreFile({ fs: nodeFileSystem, directory: data, random });
  const closers = new Closers();
  closers.add(() => storeFile.release());
  closers.add(() => objects.close());
  try {
    await refuseBackups(objects);
    if ((await nodeFileSystem.list(join(data, 'log'))).length > 0) {
      throw new CairnError(
        'failed_precondition',
        `${data} has blobs of its own, which nobody would see: name another --data, or leave out --store`,
      );
    }
    const metadata = await openMetadata({
      ...{ config, logger, clock, tracer, onWaiting: deps.onWaiting },
      setReadOnly: (...why) => setReadOnly('metadata', ...why),
    });
    closers.add(() => metadata.close());
    if (await areBlobsOnNodes(metadata.kv)) {
      throw new CairnError(
        'failed_precondition',
        'this metadata belongs to servers with blobs on their own disks, which would not start again: use other metadata, ' +
          'such as another --etcd-prefix, or leave out --store',
      );
    }
    const directory = bucketDirectory(data);
    await nodeFileSystem.makeDirectory(directory);
    const { freeBytes } = await diskSpaceOf(directory);
    const store = await openBucketStore({
      ...{ kv: metadata.kv, objects, clock, random, directory, fs: nodeFileSystem, nodeName: config.nodeId },
      index: levelIndexHome(join(directory, 'index')),
      // Others need the disk, too.
      cacheBytesMax: Math.min(bucket.cacheBytesMax, Math.floor(freeBytes / 2)),
      indexMemoryBytes: config.indexMemoryBytes,
      maintenanceIntervalMilliseconds: config.maintenanceIntervalMilliseconds,
      ...{ findHeld, use, isGuest, takesBucket },
      report: (level, message, details) => logger[level](details, message),
    });
    closers.add(() => store.close());
    deps.monitor?.add(check);
    return {
      store,
      metadata: { ...metadata, close: () => closers.close() },
      knownMetadata: knownMetadataObject(objects, clock),
    };
  } catch (error) {
    await closers.close().catch(() => {});
    throw error;
  }
}

/** `invalid_argument` for what a store of this kind cannot do. */
function refuseUnfit({ workers }: OpenStoresDeps['config']): void {
  if (workers > 0) {
    throw new CairnError('invalid_argument', 'with --store, one thread does everything: leave out --workers');
  }
}

/** Where keys, region and endpoint are looked for. */
export const surroundings = {
  variables: process.env,
  homeDirectory: homedir(),
  async readTextFile(path: string): Promise<string | undefined> {
    try {
      return decodeText(await readFile(path));
    } catch (cause) {
      if (systemCode(cause) === 'ENOENT') return undefined;
      throw new CairnError('invalid_argument', `${path} cannot be read`, { cause });
    }
  },
};
