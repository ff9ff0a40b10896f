// Sets up what makes the server a cache: leases, and LRU eviction.

import { gcLimits } from '../../base/limits/gc.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { BucketLeases, soleServerUse } from '../../store/eviction/bucket-leases.js';
import { diskEviction } from '../../store/eviction/disk-eviction.js';
import type { EvictionStores } from '../../store/eviction/eviction-scan.js';
import { Evictor } from '../../store/eviction/evictor.js';
import { IdleLeases } from '../../store/eviction/idle-leases.js';
import { Leases, type SharedLeases, shareLeases, type Unrecord } from '../../store/eviction/leases.js';
import { idleLeasesFile, readLeases, saveLeases } from '../../store/eviction/leases-file.js';
import { engineOf, type ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';

/** The table of uses has a chain, of 4 bytes, for this much of a cache's size limit. */
const cacheBytesPerUseChain = 1024;
/** The leases of read-only callers cover at most this share of a cache's size. */
const readerLeasesDivisor = 4;

export interface Cache {
  readonly evictor: Evictor;
  /** Undefined for a bucket, whose evictions free no disk. */
  readonly reclaimer: DiskReclaimer | undefined;
  readonly leases: Leases;
  /** These two make the `Leases` of a worker. */
  readonly shared: SharedLeases;
  readonly unrecord: Unrecord;
  /** Starts eviction. The store must be open: until then another process may hold the directory's lock. */
  start(stores: EvictionStores): Promise<void>;
  /** For a bucket: the blobs that this server's clients have used. */
  readonly use: BlobUse;
  /** See `BucketLeases`. */
  pauseSeconds(): number;
  close(): Promise<void>;
}

export interface CacheDeps extends MainRuntime {
  readonly config: ServerConfig;
}

/** Each node has its own budget for readers, and a node stores the blobs of this many nodes' readers on average. */
const usualReplicasCount = 3;

/** Returns undefined unless the server is a cache. */
export function openCache({ config, logger, clock, random, tasks }: CacheDeps): Cache | undefined {
  const { cache, data, bucket } = config;
  const { isShared } = engineOf(config);
  if (cache === undefined) return undefined;
  const { keepSeconds, bytesMax, whenFull } = cache;
  // Readers can hold twice their budget: what they may lease immediately, and what they earn within one period.
  const budgetBytes = bytesMax / readerLeasesDivisor / 2 / (isShared ? usualReplicasCount : 1);
  // The leases that a tier reports are its upstream's.
  const readerBytes = config.upstream === undefined ? budgetBytes : 0;
  const shared = shareLeases(keepSeconds, chainsCountFor(bytesMax), {
    readerBytes,
    breaksLeases: whenFull === 'evict',
  });
  // On a shared bucket, the other servers have newer leases than this server's file.
  const isAlone = bucket === undefined || !isShared;
  const storage = idleLeasesFile(data, () => onSharedBucket?.session ?? '');
  const idle = new IdleLeases({
    leases: shared,
    storage,
    clock,
    tasks,
  });
  const unrecord: Unrecord = (entries) => idle.unrecord(entries);
  const leases = new Leases(shared, unrecord);
  const evictor = new Evictor({
    random,
    clock,
    bytesMax,
    leases,
    onEvicted: (evicted) => logger.info(evicted, 'evicted the least recently used blobs'),
    tasks,
  });
  /** Returns the session of the process that crashed, if it was on a shared bucket and has left a record. */
  const restore = async (): Promise<string | undefined> => {
    const saved = await readLeases(data);
    if (saved !== undefined && isAlone === !saved.session) {
      await idle.recover(saved);
      return saved.session;
    }
    await storage.clear();
    return undefined;
  };
  const onSharedBucket: BucketLeases | undefined = isAlone ? undefined : new BucketLeases(shared, restore);
  return {
    evictor,
    reclaimer: bucket === undefined ? diskEviction(evictor, () => diskSpaceOf(data)) : undefined,
    leases,
    shared,
    unrecord,
    use: onSharedBucket ?? soleServerUse(leases),
    pauseSeconds: () => onSharedBucket?.pauseSeconds ?? 0,
    async start(stores) {
      if (isAlone) await restore();
      idle.start(stores.store);
      evictor.start(stores);
    },
    async close() {
      await evictor.close();
      await idle.close();
      await saveLeases(data, shared).catch((err: unknown) =>
        logger.warn({ err }, 'saving the leases failed; the next start may delay eviction'),
      );
    },
  };
}

function chainsCountFor(bytesMax: number): number {
  const wanted = 2 ** Math.ceil(Math.log2(bytesMax / cacheBytesPerUseChain));
  return Math.min(gcLimits.useChainsCountMax, Math.max(gcLimits.useChainsCountMin, wanted));
}
