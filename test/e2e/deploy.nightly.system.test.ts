// Prometheus and systemd accept the files of deploy/.

import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { freePorts } from '../support/network/free-ports.js';
import { findProgram } from '../support/runner/find-program.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { serve } from '../support/servers/served.js';
import { withDirectory } from '../support/stores/local-store.js';

const dashboard = readProjectFile('deploy/grafana/cairn.json');

const run = promisify(execFile);

/** The PromQL queries of the dashboard's panels. */
function panelQueries(interval: string): string[] {
  const { panels } = JSON.parse(dashboard) as { panels: { targets?: { expr: string }[] }[] };
  const expressions = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
  return expressions.map((expr) => expr.replaceAll('$__rate_interval', interval).replaceAll('$instance', '.*'));
}

describeWith('Prometheus', 'promtool', findProgram('promtool'), (promtool) => {
  it('accepts the rules and the panel queries', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'cairn-rules-'));
    try {
      const queries = panelQueries('5m');
      const rules = queries.map((expr, index) => ({ record: `panel:${index}`, expr }));
      // JSON is YAML.
      await writeFile(join(directory, 'panels.yml'), JSON.stringify({ groups: [{ name: 'panels', rules }] }));
      const files = [join(projectRoot, 'deploy/prometheus/alerts.yml'), join(directory, 'panels.yml')];
      const { stdout } = await run(promtool, ['check', 'rules', ...files]);
      expect(stdout).toContain(`SUCCESS: ${queries.length} rules found`);
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});

describeWith('a running Prometheus', 'prometheus', findProgram('prometheus'), (prometheus) => {
  it('loads the rules, and has data for every panel', () =>
    withDirectory(async (directory) => {
      const cache = { bytesMax: 4 * 2 ** 20, keepSeconds: 1 };
      const { server, url } = await serve(undefined, { data: join(directory, 'data'), gateways: ['http'], cache });
      const [port] = await freePorts(1);
      const config = {
        global: { scrape_interval: '250ms', scrape_timeout: '250ms', evaluation_interval: '250ms' },
        rule_files: [join(projectRoot, 'deploy/prometheus/alerts.yml')],
        scrape_configs: [{ job_name: 'cairn', static_configs: [{ targets: [new URL(url).host] }] }],
      };
      await writeFile(join(directory, 'prometheus.yml'), JSON.stringify(config));
      const flags = {
        'config.file': 'prometheus.yml',
        'storage.tsdb.path': 'tsdb',
        'web.listen-address': `127.0.0.1:${port}`,
      };
      const given = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
      const child = spawn(prometheus, given, { cwd: directory, stdio: 'ignore' });
      const ended = once(child, 'exit');
      const ask = async <T>(path: string) => {
        const response = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`).catch(() => undefined);
        return response?.ok ? ((await response.json()) as { data: T }).data : undefined;
      };
      const hasData = async (expression: string) => {
        const query = `query?query=${encodeURIComponent(expression)}`;
        const { result = [] } = (await ask<{ result: { value: [number, string] }[] }>(query)) ?? {};
        return result.some(({ value }) => Number.isFinite(Number(value[1])));
      };
      /** Generates successful and failed calls, hits and misses for keys and blobs, and evictions. */
      const work = async () => {
        await (await fetch(`${url}/blobs`, { method: 'POST', body: randomBytes(300_000) })).text();
        await fetch(`${url}/cache/builds/key`, { method: 'PUT', body: 'built' });
        for (const path of ['cache/builds/key', `blobs/${'0'.repeat(64)}`])
          await (await fetch(`${url}/${path}`)).text();
        await fetch(`${url}/blobs/${'0'.repeat(64)}`, { method: 'PUT', body: 'something else' });
      };
      const client = connect(url);
      try {
        for await (const _ of (await client.scrub()).checkAll());
        // This server has neither a bucket nor a database.
        const queries = panelQueries('5s').filter((expression) => !/cairn_(bucket|database)/.test(expression));
        const unanswered = async () => {
          await work();
          const results = await Promise.all(queries.map(hasData));
          return queries.filter((_, at) => !results[at]);
        };
        await expect.poll(unanswered, { interval: 250 }).toEqual([]);
        const health = async () => {
          const { groups = [] } = (await ask<{ groups: { rules: { health: string }[] }[] }>('rules')) ?? {};
          return new Set(groups.flatMap(({ rules }) => rules.map((rule) => rule.health)));
        };
        await expect.poll(health).toEqual(new Set(['ok']));
      } finally {
        client.close();
        child.kill();
        await ended;
        await server.close();
      }
    }));
});

describeWith('systemd', 'systemd-analyze', findProgram('systemd-analyze'), (analyze) => {
  it('accepts the units', async () => {
    const units = ['cairn.service', 'cairn-raft.service', 'cairn-backup.service', 'cairn-backup.timer'];
    const paths = units.map((name) => join(projectRoot, 'deploy/systemd', name));
    const { stderr } = await run(analyze, ['verify', '--man=no', ...paths]);
    expect(stderr.split('\n').filter((line) => line.includes('cairn'))).toEqual([]);
  });
});
