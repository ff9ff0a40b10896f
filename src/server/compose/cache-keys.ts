// Builds what operators use to see and delete cache keys: the calls of `cairn cache`, and the metrics by namespace.

import { forReading } from '../../api/auth/blob-protection.js';
import { type ExplainKeyDeps, explainKey } from '../../api/gateway/explain-key.js';
import type { GatewayDeps } from '../../api/gateway/gateway-deps.js';
import { type OutputsDeps, outputsOfValue } from '../../api/gateway/outputs-of-value.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { CacheKeys } from '../../api/rpc/services/namespace-calls.js';
import type { Closers } from '../../base/async/closers.js';
import { EvictedKeys, type SavedEvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { keylessBytes } from '../../names/cache-key/keyless-bytes.js';
import { NamespaceMeter } from '../../names/cache-key/namespace-meter.js';
import type { NamespacesUsage } from '../../names/cache-key/namespace-tally.js';
import { Namespaces } from '../../names/cache-key/namespaces.js';
import { RemovedBlobs } from '../../names/cache-key/removed-blobs.js';
import { Sha256Store } from '../../names/cache-key/sha256-store.js';
import { UnneededFinder } from '../../names/cache-key/unneeded-finder.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';
import { saveEvictedKeys, takeEvictedKeys } from '../backend/evicted-keys-file.js';
import type { Cache } from '../backend/open-cache.js';
import { engineOf } from '../config/config.js';
import type { Foundation } from './foundation.js';

export interface CacheKeysDeps extends Foundation {
  readonly gateways: GatewayDeps;
  readonly retaining: Pick<RetainingStore, 'findEvictable'>;
  readonly cache: Cache | undefined;
  readonly keyScanner: KeyScanner;
  readonly metrics: Pick<Metrics, 'lookups'>;
  /** Whether this server runs the scans for the whole deployment: it is the only server, or the coordinator. */
  scansAll(): boolean;
}

export interface CacheKeysComposition extends CacheKeys {
  /** For a scrape of the metrics. Undefined if another server reports them, or nothing is measured yet. */
  usage(): NamespacesUsage | undefined;
}

export interface KeyScanner {
  readonly keys: Namespaces;
  readonly reading: OutputsDeps;
  /** Undefined for a tier, whose upstream has the keys. */
  readonly removedBlobs: RemovedBlobs | undefined;
  /** Undefined unless the server is a cache with keys of its own. */
  readonly unneededFinder: UnneededFinder | undefined;
}

/** Scans the cache keys below the store stack, so that a scan leases nothing. */
export function composeKeyScanner({ config, clock, backend }: Foundation, cache?: Cache): KeyScanner {
  const { keyRecords } = backend;
  const { store } = forReading({ store: backend.blobs }, 'none');
  const reading = {
    blobs: store,
    sha256: new Sha256Store({ store, keyRecords, durability: config.durability }),
    keyRecords,
  };
  const removedBlobs = backend.hasOnlyCopies
    ? undefined
    : new RemovedBlobs({ keyRecords, clock, neededBy: (cacheKey) => keys.neededBy(cacheKey) });
  const keys: Namespaces = new Namespaces({
    removedBlobs,
    keyRecords,
    store,
    clock,
    outputsOf: (value) => outputsOfValue(reading, value),
    onRemoved: async (cacheKey) => unneededFinder?.onRemoved(cacheKey),
  });
  const unneededFinder =
    cache === undefined || backend.hasOnlyCopies
      ? undefined
      : new UnneededFinder({
          keys,
          clock,
          scan: keyRecords.scan,
          unneeded: cache.evictor.unneeded,
          cacheBytesMax: cache.evictor.bytesMax,
          hasCheapReads: backend.hasCheapReads,
        });
  return { keys, reading, removedBlobs, unneededFinder };
}

/** Call this before anything writes to the store. `afterStore` must run after the store has closed. */
export async function openEvictedKeys(
  { config, clock, logger, backend, numbers }: Pick<Foundation, 'config' | 'clock' | 'logger' | 'backend' | 'numbers'>,
  afterStore: Closers,
): Promise<EvictedKeys> {
  const { disk, soleStore, hasOnlyCopies } = backend;
  const evictedKeys = new EvictedKeys(numbers.evictedKeys, clock);
  // Other servers drop records too.
  if (engineOf(config).isShared || hasOnlyCopies) return evictedKeys;
  let saved: SavedEvictedKeys | undefined;
  if (soleStore !== undefined && config.cache !== undefined) {
    const warn = (step: string) => (err: unknown) =>
      void logger.warn({ err }, `${step} the evicted keys failed: some misses will have an unknown cause`);
    saved = await takeEvictedKeys(config.data, soleStore.position).catch(warn('loading'));
    afterStore.add(() => saveEvictedKeys(config.data, soleStore.position, evictedKeys.save()).catch(warn('saving')));
  }
  const hasEvictedNothing = config.cache === undefined || (disk?.keyRecords.count === 0 && disk.liveBytes === 0);
  if (saved === undefined || !evictedKeys.resume(saved)) evictedKeys.start(hasEvictedNothing);
  return evictedKeys;
}

export function composeCacheKeys(deps: CacheKeysDeps): CacheKeysComposition {
  const { config, clock, backend, gateways, cache, retaining, refuseWrites, metrics, scansAll } = deps;
  const namespaces = deps.keyScanner.keys;
  const meter = new NamespaceMeter({ namespaces, clock, scan: backend.keyRecords.scan });
  // Each measurement reads every action result.
  const measuresUnasked = config.gateways.length > 0 && backend.hasCheapReads;
  const settings = () => deps.namespaces.catalog.all;
  const explaining: ExplainKeyDeps = {
    reading: { ...gateways, ...deps.keyScanner.reading },
    namespaces,
    clock,
    idleSeconds: (blob) => cache?.leases.idleSeconds(blob) ?? Number.POSITIVE_INFINITY,
    settings,
    serverLimits: { max_blob_size: config.cache?.blobBytesMax, cache_size: config.cache?.bytesMax },
  };
  return {
    namespaces,
    meter,
    keyWriter: gateways.keyWriter,
    refuseWrites,
    bytesMax: config.cache?.bytesMax,
    lookups: (splitsInner) => metrics.lookups(splitsInner),
    settings,
    explain: (...key) => explainKey(explaining, ...key),
    keylessBytes: async (tally, signal) =>
      cache === undefined
        ? 0
        : keylessBytes({ store: backend.blobs, retaining }, (blob) => tally.hasBlob(blob), signal),
    usage() {
      if (!measuresUnasked) return meter.latest;
      if (!scansAll()) return undefined;
      meter.refresh();
      return meter.latest;
    },
  };
}
