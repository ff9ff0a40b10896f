import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { findProgram } from '../../support/find-program.js';
import { withDirectory } from '../../support/local-store.js';
import { projectRoot } from '../../support/project-root.js';
import { describeWith } from '../../support/shared.js';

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
        refused_writes: 'CairnCacheRefusesUploads',
        evicted_recent_blobs: 'CairnCacheEvictsEarly',
        evicted_leased_blobs: 'CairnCacheBreaksLeases',
      };
      for (const [name, alert] of Object.entries(cacheAlerts)) {
        series.push({ series: `cairn_cache_${name}_total{job="cairn",instance="a"}`, values: '0+1x20' });
        series.push({ series: `cairn_cache_${name}_total{job="cairn",instance="b"}`, values: '7x20' });
        const labels = `ALERTS{alertname="${alert}",alertstate="firing",job="cairn",instance="a",severity="warning"}`;
        firing.push({ labels, value: 1 });
      }
      const test = {
        interval: '1m',
        input_series: series,
        promql_expr_test: [{ expr: 'ALERTS', eval_time: '19m', exp_samples: firing }],
      };
      const file = join(directory, 'test.yml');
      // JSON is YAML.
      await writeFile(
        file,
        JSON.stringify({ rule_files: [join(projectRoot, 'deploy/prometheus/alerts.yml')], tests: [test] }),
      );
      expect((await promisify(execFile)(promtool, ['test', 'rules', file])).stdout).toContain('SUCCESS');
    }));
});
