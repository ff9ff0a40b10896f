// The recent history of one server, as `GET /metrics/history` returns it, and the arithmetic of its samples.
// Times are Unix milliseconds. A sample covers an interval, so time that no sample covers is a gap.

import type { StoreUsage } from '../store/blob-store.js';

const counterNames = [
  ...(['requests', 'receivedBytes', 'sentBytes', 'evictedBytes'] as const),
  // Lookups of cache keys, of blobs, and of the local copies of a tier or of a server on a bucket.
  ...(['keyHits', 'keyMisses', 'blobHits', 'blobMisses', 'localHits', 'localMisses'] as const),
];
const histogramNames = ['latency', 'evictedIdle'] as const;

/** Non-cumulative counts: one for each upper bound, and then one for larger values. Missing counts are 0. */
export type Histogram = readonly number[];

export type Activity = Readonly<
  Record<(typeof counterNames)[number], number> & Record<(typeof histogramNames)[number], Histogram>
>;

export interface Sample extends Activity {
  readonly start: number;
  readonly end: number;
  /** What this node stored at `end`. Undefined if that was unknown. */
  readonly usage?: StoreUsage | undefined;
}

export interface History {
  readonly nodeId: string;
  readonly backend: 'local' | 'replicated' | 'bucket' | 'tier';
  /** The whole store now, with one replica of each blob; on a tier, its local copies. Undefined while unknown. */
  readonly usage?: StoreUsage | undefined;
  /** The size of all versions of files and named trees, as last counted. Undefined while unknown. */
  readonly namedBytes?: number | undefined;
  /** This server's size limit. Undefined unless it is a cache. */
  readonly limitBytes?: number | undefined;
  /** The upper bounds of the histograms, in seconds. */
  readonly bounds: Readonly<Record<(typeof histogramNames)[number], readonly number[]>>;
  /** Oldest first, and never empty: the last one ends now. */
  readonly samples: readonly Sample[];
}

function combine(a: Partial<Activity>, b: Partial<Activity>, of: (a: number, b: number) => number): Activity {
  const histogram = (first: Histogram = [], second: Histogram = []) => {
    const length = Math.max(first.length, second.length);
    const counts = Array.from({ length }, (_, at) => of(first[at] ?? 0, second[at] ?? 0));
    return counts.slice(0, counts.findLastIndex((count) => count > 0) + 1);
  };
  return Object.fromEntries([
    ...counterNames.map((name) => [name, of(a[name] ?? 0, b[name] ?? 0)]),
    ...histogramNames.map((name) => [name, histogram(a[name], b[name])]),
  ]);
}

export function sumOf(activities: readonly Partial<Activity>[]): Activity {
  const add = (sum: Partial<Activity>, more: Partial<Activity>) => combine(sum, more, (a, b) => a + b);
  return activities.reduce<Activity>(add, add({}, {}));
}

/** The increase between two readings of a server's totals. */
export function activityBetween(before: Activity, after: Activity): Activity {
  return combine(before, after, (a, b) => Math.max(0, b - a));
}

/** Merges adjacent samples that start in the same step of time. Never merges across a gap. */
export function downsample(samples: readonly Sample[], stepMilliseconds: number): Sample[] {
  const stepOf = ({ start }: Sample) => Math.floor(start / stepMilliseconds);
  const merged: Sample[] = [];
  for (const sample of samples) {
    const last = merged.at(-1);
    if (last?.end !== sample.start || stepOf(last) !== stepOf(sample)) merged.push(sample);
    else merged[merged.length - 1] = { ...sample, ...sumOf([last, sample]), start: last.start };
  }
  return merged;
}

/** Interpolates linearly within a bucket, like Prometheus's `histogram_quantile`. Undefined without any count. */
export function quantile(counts: Histogram, bounds: readonly number[], fraction: number): number | undefined {
  let rank = fraction * counts.reduce((sum, count) => sum + count, 0);
  for (const [at, count] of counts.entries()) {
    const lower = bounds[at - 1] ?? 0;
    if (count > 0 && rank <= count) return lower + (((bounds[at] ?? lower) - lower) * rank) / count;
    rank -= count;
  }
  return undefined;
}

/** From 0 to 1. Undefined without any lookup. */
export function hitRate(hits: number, misses: number): number | undefined {
  return hits + misses === 0 ? undefined : hits / (hits + misses);
}
