// Makes the index of a stopped store anew from its log alone: the store is opened, under its lock, with an index that
// begins empty, and closed again. For blobs in a bucket, the metadata is what is made anew.

import type { StoreUsage } from '../../base/blob-store.js';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { distrustMetadata } from '../../store/gc/known-metadata.js';
import { type ServerConfig, serverConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';
import { openDataDirectory, refuseBucket } from '../open/data-directory.js';
import { withBucket } from './with-bucket.js';

/**
 * What the store holds afterwards. `failed_precondition` when a server has it open, or its blobs are elsewhere, `not_found` when
 * the directory is no store.
 */
export async function rebuildIndex(data: string): Promise<StoreUsage> {
  if (!(await nodeFileSystem.list(data)).includes('CAIRN')) {
    throw new CairnError('not_found', `${data} is no data directory of a Cairn store`);
  }
  await refuseBucket(data);
  const config = serverConfig({ data });
  const logger = createLogger(config.logLevel);
  const deps = { config, logger, clock: systemClock, random: systemRandom };
  const store = await openDataDirectory({ ...deps, adaptIndex: beginningEmpty });
  try {
    return await store.usage();
  } finally {
    await store.close();
  }
}

export interface RebuiltBucket extends StoreUsage {
  /** Blobs that the metadata did not know. */
  readonly found: number;
  readonly foundBytes: number;
  /** Blobs that it knew, and that are not in the bucket any more. */
  readonly lost: number;
  /** Otherwise the metadata may have forgotten names, too, and nothing is collected until somebody says that all are there. */
  readonly isTrusted: boolean;
}

/**
 * Has the metadata name all that a bucket has. Servers may go on meanwhile, if the metadata knows the bucket.
 * `purge`: also erases the bytes of deleted blobs.
 */
export function rebuildBucket(config: ServerConfig, { purge = false } = {}): Promise<RebuiltBucket> {
  return withBucket(config, { takesBucket: true }, async ({ store, knownMetadata }) => {
    let isTrusted = true;
    const onForgetful = async () => {
      isTrusted = false;
      await distrustMetadata(knownMetadata);
    };
    const { blobs: found, bytes: foundBytes, lost } = await store.rebuild({ onForgetful });
    if (purge) await store.purge();
    return { ...(await store.usage()), found, foundBytes, lost, isTrusted };
  });
}

/** The store holds its lock by the time it opens its index, so no index in use by another process is destroyed. */
function beginningEmpty(home: IndexHome): IndexHome {
  return {
    async open(makeSpace) {
      await home.destroy();
      return home.open(makeSpace);
    },
    destroy: () => home.destroy(),
  };
}
