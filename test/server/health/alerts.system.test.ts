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
  it('fires one alert for a condition that two servers report, and none for maintenance', () =>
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
      const test = {
        interval: '1m',
        input_series: series,
        promql_expr_test: [{ expr: 'ALERTS', eval_time: '15m', exp_samples: firing }],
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
