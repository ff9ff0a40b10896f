// Builds what operators use to see and delete cache keys: the calls of `cairn cache`, and the metrics by namespace.

import { forReading } from '../../api/auth/blob-protection.js';
import { outputsOfValue } from '../../api/gateway/outputs-of-value.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { CacheKeys } from '../../api/rpc/services/namespace-calls.js';
import { NamespaceMeter } from '../../names/cache-key/namespace-meter.js';
import type { NamespacesUsage } from '../../names/cache-key/namespace-tally.js';
import { Namespaces } from '../../names/cache-key/namespaces.js';
import { Sha256Store } from '../../names/cache-key/sha256-store.js';
import { UnneededFinder } from '../../names/cache-key/unneeded-finder.js';
import type { Cache } from '../backend/open-cache.js';
import type { Foundation } from './foundation.js';

export interface CacheKeysDeps extends Foundation, Pick<CacheKeys, 'keyWriter'> {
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
  const keys: Namespaces = new Namespaces({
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
  return { keys, unneededFinder };
}

export function composeCacheKeys(deps: CacheKeysDeps): CacheKeysComposition {
  const { config, clock, backend, keyWriter, refuseWrites, metrics, scansAll } = deps;
  const namespaces = deps.keyScanner.keys;
  const meter = new NamespaceMeter({ namespaces, clock, scan: backend.keyRecords.scan });
  // Each measurement reads every action result.
  const measuresUnasked = config.gateways.length > 0 && backend.hasCheapReads;
  return {
    namespaces,
    meter,
    keyWriter,
    refuseWrites,
    bytesMax: config.cache?.bytesMax,
    lookups: () => metrics.lookups(),
    usage() {
      if (!measuresUnasked) return meter.latest;
      if (!scansAll()) return undefined;
      meter.refresh();
      return meter.latest;
    },
  };
}
