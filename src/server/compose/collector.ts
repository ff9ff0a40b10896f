// Puts together what collects the parts that nothing needs any more.

import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackgroundTime } from '../../base/async/background-time.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { KvStore } from '../../meta/kv.js';
import { Collector, type CollectorDeps } from '../../store/gc/collector.js';
import { type KnownMetadataStorage, MetadataRollbackGuard } from '../../store/gc/known-metadata.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { CheckedTables } from '../open/checked-tables.js';
import { knownMetadataFile } from '../open/known-metadata-file.js';

export interface CollectorComposition {
  readonly config: Pick<ServerConfig, 'data' | 'store' | 'meta'>;
  readonly logger: ReturnType<typeof createLogger>;
  readonly clock: Clock;
  readonly background: BackgroundTime;
  readonly random: Random;
  readonly store: BlobStore;
  readonly listCandidates: CollectorDeps['listCandidates'];
  readonly retaining: RetainingStore;
  readonly kv: KvStore;
  /** As in `OpenedStores`. */
  readonly knownMetadata: KnownMetadataStorage | undefined;
  /** Whether it falls to this server to look at all parts now and then. */
  scansAll(): boolean;
  readonly isSuspended: CollectorDeps['isSuspended'];
}

/** For a store that was handed in, and ends with the process. */
const nowhere: KnownMetadataStorage = { read: async () => undefined, write: async () => {} };

/** Decides whether blobs may be deleted on the word of the metadata. */
export type MetadataGuard = CollectorDeps['witness'] & Pick<MetadataRollbackGuard, 'verify' | 'refusal'>;

const notCollected = 'parts that nothing needs were not collected';

export async function composeMetadataGuard(
  deps: Pick<CollectorComposition, 'config' | 'logger' | 'clock' | 'random' | 'kv' | 'knownMetadata'> & {
    /** Fails while it is known that the metadata does not name all that is needed. */
    refuseForgetful(): void;
  },
): Promise<MetadataGuard> {
  const { config, logger, kv } = deps;
  const place = deps.knownMetadata ?? (config.store === undefined ? knownMetadataFile(config.data) : nowhere);
  const witness = new MetadataRollbackGuard({ kv, id: await ensureClusterId(kv, deps.random), place });
  const tables = new CheckedTables({ clock: deps.clock, directories: () => metadataDirectories(config) });
  const refuseIncomplete = async (rest: () => Promise<void>) => {
    // A row that the disk has made unreadable needs nothing any more, and so its blobs would go.
    await tables.refuseDamaged(rest);
    deps.refuseForgetful();
  };
  // Remembered before there are parts that could be missed.
  await witness.check().catch((err: unknown) => logger.warn({ err }, notCollected));
  return {
    check: (rest) => refuseIncomplete(rest).then(() => witness.check()),
    verify: () => refuseIncomplete(nextTurn).then(() => witness.verify()),
    trust: () => witness.trust(),
    get refusal() {
      return witness.refusal;
    },
  };
}

export function composeCollector(deps: CollectorComposition, witness: MetadataGuard): Collector {
  const { logger } = deps;
  const collector = new Collector({
    ...{ ...deps, witness },
    onCollected: (collected) => logger.info(collected, 'collected parts that nothing needed'),
    onFailed: (err) => logger.warn({ err }, notCollected),
  });
  collector.start();
  return collector;
}

/** Where this machine keeps metadata in LevelDB. */
async function metadataDirectories({ data, store, meta }: CollectorComposition['config']): Promise<string[]> {
  if (store !== undefined || meta === 'etcd') return [];
  if (meta === 'level') return [join(data, 'meta')];
  const state = join(data, 'raft/state');
  return (await nodeFileSystem.list(state)).filter((name) => /^\d+$/.test(name)).map((name) => join(state, name));
}
