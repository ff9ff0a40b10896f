// Checks that the files in deploy/ match this version.

import { validate } from 'dockerfile-utils';
import { expect, it } from 'vitest';
import { runCairn } from '../support/processes/cairn-process.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { serve } from '../support/servers/served.js';
import { withDirectory } from '../support/stores/local-store.js';

const read = (path: string) => readProjectFile(`deploy/${path}`);
const alerts = read('prometheus/alerts.yml');
const dashboard = read('grafana/cairn.json');
const unit = read('systemd/cairn.service');
const pods = read('kubernetes/cairn.yaml');
const raftUnit = read('systemd/cairn-raft.service');
const raftSettings = read('systemd/cairn-raft.toml');
const raftPods = read('kubernetes/cairn-raft.yaml');
const numberIn = (text: string, before: string) => Number(text.split(before)[1]!.match(/\d+/)![0]);

it('alerts and panels use only metrics that exist', () =>
  withDirectory(async (data) => {
    const { server, url } = await serve(undefined, { data, cache: { bytesMax: 2 ** 30, keepSeconds: 60 } });
    const metrics = await (await fetch(`${url}/metrics`)).text();
    await server.close();
    const there = new Set([...metrics.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name!));
    // The reference also has the metrics of features that this server does not use.
    for (const name of readProjectFile('docs/reference/metrics.md').match(/(?<=^\| `)\w+/gm)!) there.add(name);
    const named = (alerts + dashboard).match(/\b(cairn|process|nodejs)_[a-z0-9_]+/g)!;
    const unknown = named.filter((name) => !there.has(name) && !there.has(name.replace(/_(bucket|count|sum)$/, '')));
    expect([...new Set(unknown)]).toEqual([]);
    expect(new Set(named).size).toBeGreaterThan(10);
  }));

it('servers are started only with flags that exist', async () => {
  const flagsOf = async (command: string) => (await runCairn([command, '--help'])).stdout.match(/--[a-z][a-z-]+/g)!;
  const settings = pods
    .split('cairn.toml: |\n')[1]!
    .split('\n---')[0]!
    .match(/(?<=^ {4})[a-z-]+(?= = )/gm)!;
  const listed = [...(read('container/Dockerfile').match(/^CMD .*/m) ?? []), ...pods.match(/^ +- --.*/gm)!, unit];
  const given = [...listed.join().match(/--[a-z][a-z-]+/g)!, ...settings.map((name) => `--${name}`)];
  expect(given.length).toBeGreaterThan(12);
  expect(await flagsOf('serve')).toEqual(expect.arrayContaining(given));
  const backup = read('systemd/cairn-backup.service').match(/--[a-z][a-z-]+/g)!;
  expect(await flagsOf('backup')).toEqual(expect.arrayContaining(backup));
});

it('servers get more time to stop than they take to drain', () => {
  expect(numberIn(unit, 'TimeoutStopSec=')).toBeGreaterThan(numberIn(unit, '--drain-seconds'));
  expect(numberIn(raftUnit, 'TimeoutStopSec=')).toBeGreaterThan(numberIn(raftSettings, 'drain-seconds'));
  for (const each of [pods, raftPods]) {
    const pause = numberIn(each, '[sleep, ');
    expect(numberIn(each, 'terminationGracePeriodSeconds')).toBeGreaterThan(numberIn(each, 'drain-seconds') + pause);
  }
});

it('the files that are applied for each upgrade have no Job, whose image Kubernetes refuses to change', () => {
  const hasJob = (text: string) => /^kind: Job$/m.test(text);
  expect([pods, raftPods, read('kubernetes/cairn-first-account.yaml')].map(hasJob)).toEqual([false, false, true]);
});

it('systemd restarts a server that SIGHUP has ended', () => {
  for (const each of [unit, raftUnit, read('systemd/cairn-bucket.service')]) {
    expect(each).toMatch(/^RestartForceExitStatus=SIGHUP$/m);
  }
});

it('no volume has a size limit that the server cannot measure', () => {
  expect(pods + raftPods).not.toMatch(/sizeLimit:/);
});

it('the Dockerfile passes its linter', () => {
  expect(validate(read('container/Dockerfile'))).toEqual([]);
});
