// Builds what operators use to see and delete cache keys: the calls of `cairn cache`, and the metrics by namespace.

import { forReading } from '../../api/auth/blob-protection.js';
import { outputsOfValue } from '../../api/gateway/outputs-of-value.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { CacheKeys } from '../../api/rpc/services/namespace-calls.js';
import { NamespaceMeter } from '../../names/cache-key/namespace-meter.js';
import type { NamespacesUsage } from '../../names/cache-key/namespace-tally.js';
import { Namespaces } from '../../names/cache-key/namespaces.js';
import { Sha256Store } from '../../names/cache-key/sha256-store.js';
import type { Foundation } from './foundation.js';

export interface CacheKeysDeps extends Foundation, Pick<CacheKeys, 'keyWriter'> {
  readonly metrics: Pick<Metrics, 'lookups'>;
  /** Whether this server runs the scans for the whole deployment: it is the only server, or the coordinator. */
  scansAll(): boolean;
}

export interface CacheKeysComposition extends CacheKeys {
  /** For a scrape of the metrics. Undefined if another server reports them, or nothing is measured yet. */
  usage(): NamespacesUsage | undefined;
}

/** Scans the cache keys below the store stack, so that a scan leases nothing. */
export function keyScanner({ config, clock, backend }: Foundation): Namespaces {
  const { keyRecords } = backend;
  const { store } = forReading({ store: backend.blobs }, 'none');
  const reading = {
    blobs: store,
    sha256: new Sha256Store({ store, keyRecords, durability: config.durability }),
    keyRecords,
  };
  return new Namespaces({ keyRecords, store, clock, outputsOf: (value) => outputsOfValue(reading, value) });
}

export function composeCacheKeys(deps: CacheKeysDeps): CacheKeysComposition {
  const { config, clock, backend, keyWriter, refuseWrites, metrics, scansAll } = deps;
  const namespaces = keyScanner(deps);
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
