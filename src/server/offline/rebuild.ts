// `cairn rebuild`: rebuilds the index of a stopped store from its log, by opening the store with an empty index and
// closing it again. For a bucket, it rebuilds the metadata's list of objects.

import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import type { StoreUsage } from '../../base/store/blob-store.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { IndexHome } from '../../store/cas/rows/index-db.js';
import { distrustMetadata } from '../../store/trust/known-metadata.js';
import { openDataDirectory, refuseBucket } from '../backend/data-directory.js';
import { type ServerConfig, serverConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';
import { findBrokenNames } from './broken-names.js';
import { withBucket } from './with-bucket.js';

/**
 * Returns the store's usage afterwards. Throws `failed_precondition` if a server has the directory open or its blobs
 * are in a bucket, and `not_found` if it is not a data directory.
 */
export async function rebuildIndex(data: string): Promise<StoreUsage> {
  if (!(await nodeFileSystem.list(data)).includes('CAIRN')) {
    throw new CairnError('not_found', `${data} is not a Cairn data directory`);
  }
  await refuseBucket(data);
  const config = serverConfig({ data });
  const logger = createLogger(config.logLevel);
  const deps = { config, logger, clock: systemClock, random: systemRandom };
  const store = await openDataDirectory({ ...deps, adaptIndex: startingEmpty });
  try {
    return await store.usage();
  } finally {
    await store.close();
  }
}

export interface RebuiltBucket extends StoreUsage {
  /** The number of blobs that the metadata did not list. */
  readonly found: number;
  readonly foundBytes: number;
  /** The number of listed blobs that are no longer in the bucket. */
  readonly lost: number;
  /** Descriptions of the names that reference a missing blob. Searched only if something was lost. */
  readonly broken: readonly string[];
  /** If false, the metadata may have lost names too, and GC is suspended until an operator trusts it again. */
  readonly isTrusted: boolean;
}

/**
 * Makes the metadata list the bucket's contents. Servers may keep running if the metadata belongs to the bucket.
 * `purge` also erases the bytes of deleted blobs.
 */
export function rebuildBucket(config: ServerConfig, { purge = false } = {}): Promise<RebuiltBucket> {
  return withBucket(config, { adoptsBucket: true }, async ({ store, metadata, knownMetadata }) => {
    const isWhole = store.difference.missing === 0;
    let isTrusted = true;
    const onMetadataIncomplete = async () => {
      isTrusted = false;
      await distrustMetadata(knownMetadata);
    };
    const { blobs: found, bytes: foundBytes, lost } = await store.rebuild({ onMetadataIncomplete });
    if (purge) await store.purge();
    const broken = isWhole && isTrusted && lost === 0 ? [] : await findBrokenNames(store, metadata.kv);
    return { ...(await store.usage()), found, foundBytes, lost, broken, isTrusted };
  });
}

/** The store holds its lock by the time it opens its index, so no index in use by another process is destroyed. */
function startingEmpty(home: IndexHome): IndexHome {
  return {
    async open(makeSpace) {
      await home.destroy();
      return home.open(makeSpace);
    },
    destroy: () => home.destroy(),
  };
}
