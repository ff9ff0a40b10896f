// Puts together what makes the store a cache: promises of how long blobs stay, and the eviction of those used least lately.

import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { Evictor } from '../../store/gc/evictor.js';
import { Leases, type SharedLeases, shareLeases } from '../../store/gc/leases.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { BucketUse } from './bucket-leases.js';
import { savePromises, takePromises } from './leases-file.js';

export interface Cache {
  readonly evictor: Evictor;
  readonly leases: SharedLeases;
  /** Starts the eviction. The store must be open: until then the directory may be somebody else's. */
  start(stores: Parameters<Evictor['start']>[0]): Promise<void>;
  /** For blobs that several servers share: what clients of this one have used. */
  readonly use: BlobUse;
  close(): Promise<void>;
}

export interface CacheDeps {
  readonly config: ServerConfig;
  readonly logger: ReturnType<typeof createLogger>;
  readonly clock: Clock;
  readonly random: Random;
}

/** Undefined for a store that keeps everything, as one that the caller has handed in does. */
export function openCache({ config, logger, clock, random }: CacheDeps): Cache | undefined {
  const { cache, data, store, bucket, meta } = config;
  if (cache === undefined || store !== undefined) return undefined;
  const { keepSeconds, bytesMax } = cache;
  const leases = shareLeases(keepSeconds);
  // Otherwise the others know more than a file that this server has left.
  const isAlone = bucket === undefined || meta === 'level';
  const evictor = new Evictor({
    ...{ clock, random, bytesMax },
    leases: new Leases(leases),
    onEvicted: (evicted) => logger.info(evicted, 'evicted the blobs used least lately'),
    onFailed: (err) => logger.warn({ err }, 'no blobs were evicted'),
  });
  return {
    evictor,
    leases,
    use: new BucketUse(leases),
    async start(stores) {
      if (isAlone) await takePromises(data, leases);
      evictor.start(stores);
    },
    async close() {
      await evictor.close();
      await savePromises(data, leases).catch((err: unknown) =>
        logger.warn({ err }, 'the next start evicts nothing for a while'),
      );
    },
  };
}
