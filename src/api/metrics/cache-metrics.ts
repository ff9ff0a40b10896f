// The metrics of a server that runs as a cache: its limit, its leases, and what it has evicted and refused.

import type { MetricObject } from 'prom-client';
import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { healthLimits } from '../../base/limits/health.js';
import { idleSecondsBounds } from '../../store/eviction/eviction-counts.js';
import type { Evictor } from '../../store/eviction/evictor.js';
import { histogramValues, metric } from './counters.js';

export interface MeteredCache extends Pick<Evictor, 'bytesMax' | 'counts'> {
  /** Undefined if it is unknown. */
  leasedBytes(): Promise<number | undefined>;
}

/** A listing of a bucket waits for a database that hangs, and a scrape must not. */
export function meteredCache(cache: MeteredCache, clock: Clock): MeteredCache {
  const leasedBytes = () => resultWithin(clock, healthLimits.healthStaleMilliseconds, cache.leasedBytes());
  return { bytesMax: cache.bytesMax, counts: cache.counts, leasedBytes };
}

export async function cacheMetrics(cache: MeteredCache, canList: boolean): Promise<MetricObject[]> {
  // A store that cannot be listed must not cost the other metrics.
  const leasedBytes = canList ? await cache.leasedBytes().catch(() => undefined) : undefined;
  const { blobs, bytes, refusedWrites, byIdleSeconds, idleSecondsSum } = cache.counts;
  const only = (value: number | undefined) => (value === undefined ? [] : [{ labels: {}, value }]);
  const idle = 'cairn_cache_evicted_idle_seconds';
  return [
    metric('gauge', 'cairn_cache_limit_bytes', 'The size limit of the cache (--max-size).', only(cache.bytesMax)),
    metric(
      'gauge',
      'cairn_cache_leased_bytes',
      'Stored bytes of the blobs that this server has leased. Estimated from a sample in a cache of over 1,000 blobs.',
      only(leasedBytes),
    ),
    metric('counter', 'cairn_cache_evicted_blobs_total', 'Blobs that this server has evicted.', only(blobs)),
    metric(
      'counter',
      'cairn_cache_evicted_bytes_total',
      'Total size of the evicted blobs in bytes, as clients read them.',
      only(bytes),
    ),
    metric(
      'counter',
      'cairn_cache_evicted_unneeded_bytes_total',
      'The share of the evicted bytes that went first, because their cache keys were deleted or overwritten.',
      only(cache.counts.unneededBytes),
    ),
    metric(
      'counter',
      'cairn_cache_evicted_early_blobs_total',
      'Blobs evicted within one --keep period of their last use (recent), and those of them that had a lease (leased). Omits the blobs of removed keys on which no build relied.',
      Object.entries(cache.counts.early).map(([kind, value]) => ({ labels: { kind }, value })),
    ),
    metric(
      'histogram',
      idle,
      'Time from the last use of a blob to its eviction, in seconds.',
      histogramValues(idle, {}, { bounds: idleSecondsBounds, counts: byIdleSeconds, sum: idleSecondsSum }),
    ),
    metric(
      'counter',
      'cairn_cache_refused_writes_total',
      'Blobs that the cache has refused because it was full.',
      only(refusedWrites),
    ),
  ];
}
