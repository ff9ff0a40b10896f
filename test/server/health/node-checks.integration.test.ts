import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { taskLimits } from '../../../src/base/limits/task.js';
import {
  cacheCheck,
  scrubCheck,
  serverCheck,
  workerDeathReportedMilliseconds,
} from '../../../src/server/health/node-checks.js';
import { acceptedLossCheck, acceptedLossReportedMilliseconds } from '../../../src/server/health/retention-checks.js';
import { projectRoot } from '../../support/runner/project-root.js';
import { readProjectFile } from '../../support/runner/source-tree.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('reports the death of a worker for a limited time', () => {
  const clock = new ManualClock();
  const diedAt = clock.monotonic();
  const check = serverCheck({
    serving: { status: 'serving' },
    clock,
    lastWorkerDeathAt: () => diedAt,
    silentWorkers: () => [],
  });
  expect(check.read(true)).toMatchObject([{ code: 'worker_died', state: 'degraded' }]);
  clock.advance(workerDeathReportedMilliseconds);
  expect(check.read(true)).toEqual([]);
});

it('reports a loss that a cache has accepted for a while', () => {
  const clock = new ManualClock();
  const check = acceptedLossCheck({ loss: 'log/1.log was missing', metadataDoubt: undefined }, clock);
  expect(check.read(true)).toMatchObject([{ code: 'loss_accepted', message: expect.stringContaining('1.log') }]);
  clock.advance(acceptedLossReportedMilliseconds);
  expect(check.read(true)).toEqual([]);
});

it('reports damage, and an overdue scrub as unknown', () => {
  const clock = new ManualClock();
  const state = { checkedSince: clock.now(), checkedPart: 1, damaged: 1, unreadable: 2 };
  const codes = (isInBucket: boolean) => scrubCheck({ clock, isInBucket, state: () => state }).read(true);
  const damage = [{ code: 'damaged_blobs' }, { code: 'unreadable_blobs' }];
  expect(codes(false)).toMatchObject(damage);
  clock.advance(2 * taskLimits.scrubRoundMilliseconds + 1);
  expect(codes(false)).toMatchObject([...damage, { code: 'scrub_overdue', state: 'unknown' }]);
  expect(codes(true)).toMatchObject(damage);
  const scheduled = scrubCheck({ clock, isInBucket: true, bucketIntervalSeconds: 86_400, state: () => state });
  expect(scheduled.read(true)).toMatchObject([...damage, { code: 'scrub_overdue' }]);
});

it('names the error with which eviction fails', () => {
  const check = cacheCheck({
    trouble: { state: 'crowded', obstacle: { cause: 'failure', error: new Error('the tree "docs" is damaged') } },
  });
  expect(check.read(true)).toMatchObject([{ code: 'eviction_fails', message: expect.stringContaining('"docs"') }]);
});

it('names the pause after a crash, instead of advising a larger cache', () => {
  const check = cacheCheck({ trouble: { state: 'overfull', obstacle: { cause: 'use' } } }, () => 42);
  expect(check.read(true)).toMatchObject([{ code: 'eviction_paused', message: expect.stringContaining('42 s') }]);
});

it('reports a small cache only once it refuses blobs, and stays ready', () =>
  withDirectory(async (data) => {
    const { server, url } = await serve(undefined, { data, cache: { bytesMax: 4 * 2 ** 20, keepSeconds: 3600 } });
    try {
      const text = async (path: string) => (await fetch(url + path)).text();
      const random = seededRandom(1);
      const store = async () => (await fetch(`${url}/blobs`, { method: 'POST', body: random.bytes(2 ** 20) })).status;
      expect(await store()).toBe(201);
      expect(JSON.parse(await text('/api/v1/health')).data).toMatchObject({ state: 'ok', parts: { cache: 'ok' } });
      await expect.poll(store).toBe(507);
      const { data: cluster } = JSON.parse(await text('/api/v1/cluster/status'));
      expect(cluster).toMatchObject({ status: 'degraded', conditions: [{ code: 'cache_full' }] });
      const metrics = await text('/metrics');
      expect(metrics).toContain('cairn_health{part="cache"} 3\n');
      expect(metrics).toMatch(/^cairn_health_condition\{.*code="cache_full".*\} 1$/m);
      expect(cluster.conditions[0].message).toMatch(/try again in 3[56]\d\d s$/);
      expect(await text('/healthz')).toContain('"serving"');
    } finally {
      await server.close();
    }
  }));

it('documents every condition', () => {
  const folder = 'src/server/health';
  const sources = readdirSync(join(projectRoot, folder)).map((name) => readProjectFile(`${folder}/${name}`));
  const codes = sources.flatMap((text) => [...text.matchAll(/\bcode: '(\w+)'/g)].map(([, code]) => code));
  const page = readProjectFile('docs/reference/conditions.md');
  expect(codes.length).toBeGreaterThan(20);
  expect(codes.filter((code) => code !== 'unavailable' && !page.includes(`\`${code}\``))).toEqual([]);
});
