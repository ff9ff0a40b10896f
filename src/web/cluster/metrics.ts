// Parses a server's Prometheus metrics, and derives rates and latency quantiles from two samples.

/** Counters since the server started, summed over all methods and protocols. */
export interface Totals {
  /** Sample time in milliseconds, on a monotonic clock. */
  readonly time: number;
  readonly calls: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly lookups: Readonly<Record<Lookup, { readonly hits: number; readonly all: number }>>;
  /** Cumulative latency histogram: call counts keyed by the `le` label, in seconds. */
  readonly within: ReadonlyMap<string, number>;
}

/** The kinds of lookup: blobs, cache keys of build tools, and bucket objects in the local read cache. */
export type Lookup = 'blobs' | 'keys' | 'cache';

export interface Traffic {
  readonly time: number;
  readonly callsPerSecond: number;
  readonly bytesInPerSecond: number;
  readonly bytesOutPerSecond: number;
  /** Median and 95th percentile latency, in seconds. Undefined if there were no calls. */
  readonly median: number | undefined;
  readonly p95: number | undefined;
  /** From 0 to 1. Undefined if there were no lookups. */
  readonly hitRates: Readonly<Record<Lookup, number | undefined>>;
}

const lookupNames: Readonly<Record<string, Lookup>> = {
  cairn_blob_lookups_total: 'blobs',
  cairn_key_lookups_total: 'keys',
  cairn_bucket_cache_reads_total: 'cache',
};

/** `text` is in the Prometheus text format. */
export function parseMetrics(text: string, time: number): Totals {
  let [calls, bytesIn, bytesOut] = [0, 0, 0];
  const lookups = { blobs: { hits: 0, all: 0 }, keys: { hits: 0, all: 0 }, cache: { hits: 0, all: 0 } };
  const within = new Map<string, number>();
  for (const line of text.split('\n')) {
    const [, name, labels = '', number] = /^(cairn_\w+)\{(.*)\} (\S+)$/.exec(line) ?? [];
    if (name === undefined) continue;
    const value = Number(number);
    const lookup = lookupNames[name];
    if (lookup !== undefined) {
      lookups[lookup].all += value;
      if (labels.includes('outcome="hit"')) lookups[lookup].hits += value;
    } else if (name === 'cairn_calls_total') calls += value;
    else if (name === 'cairn_call_bytes_total') {
      if (labels.includes('direction="in"')) bytesIn += value;
      else bytesOut += value;
    } else if (name === 'cairn_call_duration_seconds_bucket') {
      const limit = /\ble="([^"]*)"/.exec(labels)![1]!;
      within.set(limit, (within.get(limit) ?? 0) + value);
    }
  }
  return { time, calls, bytesIn, bytesOut, lookups, within };
}

/** Returns undefined if the server restarted between the samples. */
export function trafficBetween(before: Totals, after: Totals): Traffic | undefined {
  const seconds = (after.time - before.time) / 1000;
  if (seconds <= 0 || after.calls < before.calls) return undefined;
  const within = [...after.within]
    .map(([limit, count]) => ({
      limit: limit === '+Inf' ? Number.POSITIVE_INFINITY : Number(limit),
      count: count - (before.within.get(limit) ?? 0),
    }))
    .sort((a, b) => a.limit - b.limit);
  return {
    time: after.time,
    callsPerSecond: (after.calls - before.calls) / seconds,
    bytesInPerSecond: (after.bytesIn - before.bytesIn) / seconds,
    bytesOutPerSecond: (after.bytesOut - before.bytesOut) / seconds,
    median: quantile(within, 0.5),
    p95: quantile(within, 0.95),
    hitRates: { blobs: hitRate('blobs'), keys: hitRate('keys'), cache: hitRate('cache') },
  };

  function hitRate(lookup: Lookup): number | undefined {
    const [earlier, later] = [before.lookups[lookup], after.lookups[lookup]];
    return later.all > earlier.all ? (later.hits - earlier.hits) / (later.all - earlier.all) : undefined;
  }
}

interface Bucket {
  /** Upper bound in seconds. */
  readonly limit: number;
  /** Cumulative count of calls up to `limit`. */
  readonly count: number;
}

/** Interpolates linearly within a bucket, like Prometheus's `histogram_quantile`. */
function quantile(buckets: readonly Bucket[], fraction: number): number | undefined {
  const rank = fraction * (buckets.at(-1)?.count ?? 0);
  if (rank === 0) return undefined;
  const at = buckets.findIndex(({ count }) => count >= rank);
  const before = buckets[at - 1] ?? { limit: 0, count: 0 };
  const here = buckets[at]!;
  if (here.limit === Number.POSITIVE_INFINITY) return before.limit;
  return before.limit + ((here.limit - before.limit) * (rank - before.count)) / (here.count - before.count);
}
