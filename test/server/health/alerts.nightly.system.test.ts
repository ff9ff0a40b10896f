import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { findProgram } from '../../support/runner/find-program.js';
import { projectRoot } from '../../support/runner/project-root.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('Prometheus', 'promtool', findProgram('promtool'), (promtool) => {
  it('fires one alert for a condition that two servers report, none for maintenance, and two for a cache in trouble', () =>
    withDirectory(async (directory) => {
      const conditions = [
        { state: 'failing', part: 'bucket', code: 'missing_objects', alert: 'CairnFailing', severity: 'critical' },
        { state: 'degraded', part: 'nodes', code: 'node_offline', alert: 'CairnDegraded', severity: 'warning' },
        { state: 'unknown', part: 'replicas', code: 'cut_off', alert: 'CairnUnknown', severity: 'warning' },
        { state: 'degraded', part: 'nodes', code: 'maintenance' },
      ];
      const series = ['a', 'b'].flatMap((instance) =>
        conditions.map(({ state, part, code }) => ({
          series: `cairn_health_condition{job="cairn",instance="${instance}",state="${state}",part="${part}",code="${code}"}`,
          values: '1x20',
        })),
      );
      const firing = conditions
        .filter(({ alert }) => alert !== undefined)
        .map(({ part, code, alert, severity }) => ({
          labels: `ALERTS{alertname="${alert}",alertstate="firing",job="cairn",part="${part}",code="${code}",severity="${severity}"}`,
          value: 1,
        }));
      const cacheAlerts = {
        'refused_writes_total{': 'CairnCacheRefusesUploads',
        'evicted_early_blobs_total{kind="recent",': 'CairnCacheEvictsEarly',
        'evicted_early_blobs_total{kind="leased",': 'CairnCacheBreaksLeases',
      };
      for (const [name, alert] of Object.entries(cacheAlerts)) {
        series.push({ series: `cairn_cache_${name}job="cairn",instance="a"}`, values: '0+1x20' });
        series.push({ series: `cairn_cache_${name}job="cairn",instance="b"}`, values: '7x20' });
        const labels = `ALERTS{alertname="${alert}",alertstate="firing",job="cairn",instance="a",severity="warning"}`;
        firing.push({ labels, value: 1 });
      }
      await expectAlerts(promtool, directory, series, { 19: firing });
    }));

  it('keeps one alert that names the cause of an outage, also when the server can no longer check the token', () =>
    withDirectory((directory) => {
      const condition = (code: string, more = '') =>
        `cairn_health_condition{job="cairn",instance="a",state="failing",part="metadata",code="${code}"${more}}`;
      const series = [
        { series: condition('postgres_unreachable', ',node="n"'), values: '1 1 1 stale' },
        { series: condition('postgres_unreachable'), values: '_ _ _ 1x5' },
        { series: condition('no_metadata'), values: '_ _ _ 1x5' },
      ];
      const firing = [
        alert('CairnUnavailable', 'critical', 'job="cairn",instance="a",part="metadata",code="postgres_unreachable"'),
      ];
      return expectAlerts(promtool, directory, series, { 1: firing, 2: firing, 3: firing, 4: firing, 8: firing });
    }));

  it('fires for a slow bucket and a late backup, but not for large requests or a recent backup', () =>
    withDirectory((directory) => {
      const latency = (instance: string, perMinute: Readonly<Record<string, number>>) =>
        Object.entries(perMinute).map(([le, count]) => ({
          series: `cairn_bucket_request_duration_seconds_bucket{job="cairn",instance="${instance}",le="${le}"}`,
          values: `0+${count}x20`,
        }));
      const backup = (job: string, hoursAgo: number) => ({
        series: `cairn_backup_completed_timestamp_seconds{job="${job}",instance="a"}`,
        values: `${-3600 * hoursAgo}+0x20`,
      });
      const series = [
        ...latency('slow', { 1: 0, 5: 100, '+Inf': 100 }),
        ...latency('large', { 1: 30, 5: 100, '+Inf': 100 }),
        ...[backup('late', 37), backup('recent', 25)],
      ];
      const firing = [
        alert('CairnBucketIsSlow', 'warning', 'instance="slow"'),
        alert('CairnBackupIsLate', 'warning', 'job="late"'),
      ];
      return expectAlerts(promtool, directory, series, { 19: firing });
    }));
});

function alert(name: string, severity: string, labels: string) {
  return { labels: `ALERTS{alertname="${name}",alertstate="firing",severity="${severity}",${labels}}`, value: 1 };
}

/** `firing` has the alerts by minute. */
async function expectAlerts(
  promtool: string,
  directory: string,
  series: readonly object[],
  firing: Readonly<Record<number, object[]>>,
) {
  const queries = Object.entries(firing).map(([minute, samples]) => ({
    expr: 'ALERTS{alertstate="firing"}',
    eval_time: `${minute}m`,
    exp_samples: samples,
  }));
  const test = { interval: '1m', input_series: series, promql_expr_test: queries };
  const file = join(directory, 'test.yml');
  // JSON is YAML.
  await writeFile(
    file,
    JSON.stringify({ rule_files: [join(projectRoot, 'deploy/prometheus/alerts.yml')], tests: [test] }),
  );
  expect((await promisify(execFile)(promtool, ['test', 'rules', file])).stdout).toContain('SUCCESS');
}
