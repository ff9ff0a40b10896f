// Extracts the totals that the history records from the metrics of all threads.

import type { MetricObject } from 'prom-client';
import type { Activity } from '../../base/monitoring/history.js';
import { durationBounds, type Value } from './counters.js';
import { lookupsIn } from './lookup-tallies.js';

/** Probes, scrapes, heartbeats and an open dashboard must not make an idle server look busy. */
const monitoringMethods =
  /^(grpc\.health\.|cairn\.v1\.(ClusterService\/|ScrubService\/GetScrubState)|(GET|HEAD) \/($|metrics|healthz|readyz|livez|ui\/|api\/v1\/(health|tasks|\w+\/status)$))/;

/** These last as long as their client wishes, or as a job on the whole store takes, so their duration is no latency. */
const longLivedMethods = new RegExp(
  `^\\w+ /streams/|/(${[
    'HoldParts|ShareHold|NegotiateBlobs|Watch\\w*|SyncEvents|MessageStream|Publish|Subscribe|ServerReflectionInfo',
    'CollectParts|Measure\\w+|ListCacheKeys|ClearNamespace|GetFingerprints|CheckBlobs|Fill|AwaitWrites|RunSavingStep',
  ].join('|')})$`,
);

export function activityIn(metrics: readonly MetricObject[]): Partial<Activity> {
  const valuesOf = (name: string) =>
    metrics
      .flatMap((metric) => (metric.name === name ? (metric as unknown as { values: Value[] }).values : []))
      .filter(({ labels }) => !monitoringMethods.test(String(labels.method)));
  const sum = (values: readonly Value[], label: string, wanted: string | number) =>
    values.reduce((total, { labels, value }) => (labels[label] === wanted ? total + value : total), 0);
  const bytes = valuesOf('cairn_call_bytes_total');
  const keys = [...lookupsIn(metrics).values()];
  const blobs = valuesOf('cairn_blob_lookups_total');
  const durations = valuesOf('cairn_call_duration_seconds');
  const latencies = durations.filter(({ labels }) => !longLivedMethods.test(String(labels.method)));
  const cumulative = [...durationBounds, '+Inf'].map((bound) => sum(latencies, 'le', bound));
  return {
    requests: sum(durations, 'le', '+Inf'),
    latency: cumulative.map((count, at) => count - (cumulative[at - 1] ?? 0)),
    receivedBytes: sum(bytes, 'direction', 'in'),
    sentBytes: sum(bytes, 'direction', 'out'),
    keyHits: keys.reduce((total, { hits }) => total + hits, 0),
    keyMisses: keys.reduce((total, { misses }) => total + misses, 0),
    blobHits: sum(blobs, 'outcome', 'hit'),
    blobMisses: sum(blobs, 'outcome', 'miss'),
  };
}
