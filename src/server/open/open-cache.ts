// Sets up what makes the server a cache: leases, and LRU eviction.

import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { Evictor } from '../../store/gc/evictor.js';
import { Leases, type SharedLeases, shareLeases } from '../../store/gc/leases.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import { BucketLeases } from './bucket-leases.js';
import { restoreLeases, saveLeases } from './leases-file.js';

export interface Cache {
  readonly evictor: Evictor;
  readonly leases: SharedLeases;
  /** Starts eviction. The store must be open: until then another process may hold the directory's lock. */
  start(stores: Parameters<Evictor['start']>[0]): Promise<void>;
  /** For a shared bucket: the blobs that this server's clients have used. */
  readonly use: BlobUse;
  close(): Promise<void>;
}

export interface CacheDeps extends Runtime {
  readonly config: ServerConfig;
}

/** Returns undefined unless the server is a cache. An injected store never is. */
export function openCache({ config, logger, clock, random }: CacheDeps): Cache | undefined {
  const { cache, data, store, bucket, meta } = config;
  if (cache === undefined || store !== undefined) return undefined;
  const { keepSeconds, bytesMax } = cache;
  const leases = shareLeases(keepSeconds);
  // On a shared bucket, the other servers have newer leases than this server's file.
  const isAlone = bucket === undefined || meta === 'level';
  const evictor = new Evictor({
    ...{ clock, random, bytesMax },
    leases: new Leases(leases),
    onEvicted: (evicted) => logger.info(evicted, 'evicted the least recently used blobs'),
    onFailed: (err) => logger.warn({ err }, 'eviction failed'),
  });
  return {
    evictor,
    leases,
    use: new BucketLeases(leases),
    async start(stores) {
      if (isAlone) await restoreLeases(data, leases);
      evictor.start(stores);
    },
    async close() {
      await evictor.close();
      await saveLeases(data, leases).catch((err: unknown) =>
        logger.warn({ err }, 'saving the leases failed; the next start will delay eviction'),
      );
    },
  };
}
