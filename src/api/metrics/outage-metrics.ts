// The metrics of a server that cannot check credentials, because it is starting or has lost its metadata. They have only the
// conditions that its probes show to everyone, so that an outage keeps an alert that names its cause.

import type { Condition } from '../../base/monitoring/health.js';

export type ProbedCondition = Pick<Condition, 'part' | 'code'>;

export const outageMetricsType = 'text/plain; version=0.0.4; charset=utf-8';

/** Only a scraper gets them. Any other program would take the missing figures for zeros, so it gets the error. */
export function isScrape(method: string | undefined, path: string | undefined, accept = ''): boolean {
  return method === 'GET' && path === '/metrics' && /openmetrics-text|text\/plain; ?version=/.test(accept);
}

export function outageMetrics(conditions: readonly ProbedCondition[]): string {
  const samples = conditions.map(
    ({ part, code }) => `cairn_health_condition{part="${part}",code="${code}",state="failing"} 1\n`,
  );
  return `# TYPE cairn_health_condition gauge\n${samples.join('')}`;
}
