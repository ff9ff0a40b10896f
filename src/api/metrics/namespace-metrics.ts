// The metrics of the namespaces of cache keys, and of quotas. Clients choose namespaces, so the number of labels is limited.

import type { MetricObject } from 'prom-client';
import { isWithin, withoutGateway } from '../../base/names/namespace.js';
import { type NamespacesUsage, otherNamespaces } from '../../names/cache-key/namespace-tally.js';
import type { QuotaEstimate } from '../../names/namespace/key-quotas.js';
import { metric } from './counters.js';
import { countedNamespaceCharactersMax, namespacesCountedMax } from './lookup-tallies.js';

/** The largest namespaces get labels. */
export function namespaceMetrics({ namespaces }: NamespacesUsage): MetricObject[] {
  const gauge = (name: string, help: string, field: 'keys' | 'bytes') => {
    const sums = new Map<string, number>();
    for (const [rank, { namespace, [field]: value }] of namespaces.entries()) {
      const hasLabel = rank < namespacesCountedMax && namespace.length <= countedNamespaceCharactersMax;
      const label = hasLabel ? namespace : otherNamespaces;
      sums.set(label, (sums.get(label) ?? 0) + value);
    }
    const values = [...sums].map(([namespace, value]) => ({ labels: { namespace }, value }));
    return metric('gauge', name, help, values);
  };
  return [
    gauge('cairn_namespace_keys', 'Cache keys that have a value, by namespace, as last measured.', 'keys'),
    gauge(
      'cairn_namespace_bytes',
      'Size of the values of cache keys and of the outputs that they name, by namespace, as last measured.',
      'bytes',
    ),
  ];
}

export function quotaMetrics(quotas: readonly QuotaEstimate[]): MetricObject[] {
  const values = (of: (quota: QuotaEstimate) => number | undefined) =>
    quotas.flatMap((quota) => {
      const value = of(quota);
      return value === undefined ? [] : [{ labels: { quota: quota.namespace }, value }];
    });
  return [
    metric(
      'gauge',
      'cairn_quota_bytes',
      'The quota of each namespace, except those of a `*`.',
      values(({ namespace, quotaBytes }) => (namespace.endsWith('/*') ? undefined : quotaBytes)),
    ),
    metric(
      'gauge',
      'cairn_quota_used_bytes',
      'What names and cache keys use of the quota, as last counted.',
      values(({ usedBytes }) => usedBytes),
    ),
    metric(
      'counter',
      'cairn_quota_deleted_keys_total',
      'Cache keys that this server has deleted to keep the quota. A `*` has the sum of its namespaces.',
      values(({ evicted }) => evicted?.keys ?? 0),
    ),
    metric(
      'gauge',
      'cairn_quota_deleted_age_seconds',
      'Median time since their writing of the cache keys that the quota has deleted last.',
      values(({ evicted }) => evicted?.ageSeconds),
    ),
  ];
}

/** Keeps the samples of these namespaces from metrics in Prometheus's text format. Undefined keeps everything. */
export function metricsWithin(text: string, within: readonly string[] | undefined): string {
  if (within === undefined) return text;
  const isVisible = (line: string) => {
    // A label is a gateway, a slash and a name. Escapes in it can only follow the namespace, which has none.
    const name = /^\w+\{namespace="(\w+\/(?:[^"\\]|\\.)*)"/.exec(line)?.[1];
    const visible = name === undefined ? /^\w+\{quota="([^"]*)"/.exec(line)?.[1] : withoutGateway(name);
    return visible !== undefined && isWithin(within, visible);
  };
  const families = text.split(/^(?=# HELP )/m).map((family) => family.split('\n'));
  return families
    .filter((lines) => lines.some(isVisible))
    .map((lines) => `${lines.filter((line) => line.startsWith('#') || isVisible(line)).join('\n')}\n`)
    .join('');
}
