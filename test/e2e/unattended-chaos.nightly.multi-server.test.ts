// Stateless servers get through the ordinary events of a cloud without any command of an operator.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { itChaos } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { Churn } from './unattended/churn.js';
import { type Deployment, deploymentPrograms, startDeployment } from './unattended/deployment.js';

const mib = 2 ** 20;
const slowly = { interval: 2000 };

/** The first pod is never replaced, so that a leak of memory shows. */
const events: Record<string, (deployment: Deployment, random: SeededRandom) => Promise<void>> = {
  'a pod is killed': ({ replace }, random) => replace(random.pick([1, 2]), 'SIGKILL'),
  'the database fails over': ({ database }, random) => database.failOver(() => sleep(random.between(0, 15_000))),
  'the password rotates': ({ database }) => database.rotatePassword(),
  'a pod is replaced': ({ replace }, random) => replace(random.pick([1, 2]), 'SIGTERM'),
  async 'the bucket throttles'({ link }, random) {
    link.throttledShare = 0.3;
    await sleep(random.between(5000, 15_000));
    link.throttledShare = 0;
  },
};

describeWith('behind HAProxy', 'haproxy, minio and postgres', deploymentPrograms, () => {
  itChaos('loses nothing, stays bounded, and ends healthy', 20, async ({ seed, seconds, signal }) => {
    const deployment = await startDeployment({ podsCount: 3, isSynchronous: true, seed, flags: ['--keep-deleted=5s'] });
    const { pods, log, call, problems, measureBucket } = deployment;
    const random = seededRandom(seed);
    const churn = new Churn(deployment, seed, signal);
    const [began, names] = [Date.now(), Object.keys(events)];
    try {
      for (let turn = 0; turn < names.length || Date.now() - began < 1000 * seconds; turn++) {
        const name = names[turn] ?? random.pick(names);
        log(name);
        await events[name]!(deployment, random);
        await sleep(random.between(1000, turn < names.length ? 3000 : 40_000));
        const [bucket, resident] = [
          await measureBucket(),
          pods.map(({ residentBytes }) => Math.round(residentBytes / mib)),
        ];
        const sample = {
          seconds: Math.round((Date.now() - began) / 1000),
          name,
          bucket,
          liveBytes: churn.liveBytes,
          resident,
          ...churn.counts,
        };
        process.stderr.write(`${JSON.stringify(sample)}\n`);
        expect(churn.violations).toEqual([]);
        expect(bucket.count).toBeLessThan(3000);
        expect(Math.max(...resident)).toBeLessThan(800);
      }
    } finally {
      await churn.end();
    }
    expect(churn.violations).toEqual([]);
    await expect.poll(problems, slowly).toEqual([]);
    for (const { url } of pods) await churn.verify(url);
    await expect.poll(async () => (await measureBucket()).count, slowly).toBeLessThan(300);
    expect(pods[0]!.restartsCount).toBe(0);
    const metrics = await (await call('/metrics', {}, pods[0]!.url)).text();
    expect(metrics).toMatch(/^cairn_bucket_requests_total\{operation="put",outcome="ok"\} [1-9]/m);
    expect(metrics).toMatch(/^cairn_database_requests_total\{operation="read_pages",outcome="error"\} [1-9]/m);
  });

  it('serves reads without its database, and recovers the blobs and keys that a lagging standby lacks', async () => {
    const { pods, database, token, call, problems } = await startDeployment({
      podsCount: 2,
      isSynchronous: false,
      flags: ['--outage-grace=1h'],
    });
    const statuses = (path: string) => Promise.all(pods.map(async ({ url }) => (await call(path, {}, url)).status));
    await expect.poll(problems, slowly).toEqual([]);
    // This command waits until its server has verified that the metadata is the bucket's.
    for (const { url } of pods)
      expect((await runCairn(['gc', '--trust-metadata'], { server: url, env: { CAIRN_TOKEN: token } })).code).toBe(0);
    await expect
      .poll(() => database.sql('select from pg_stat_replication where flush_lsn = pg_current_wal_lsn()'))
      .toHaveLength(1);
    await database.standby.kill();
    expect((await call('/cache/main/key', { method: 'PUT', body: 'value' })).ok).toBe(true);
    const blob = `/blobs/${hashHex(hashBytes(Buffer.from('value')))}`;
    expect(await statuses(blob)).toEqual([200, 200]);

    await database.failOver(async () => {
      await expect.poll(() => statuses('/healthz')).toEqual([503, 503]);
      for (const path of ['/readyz', '/livez', '/metrics', blob])
        expect(await statuses(path), path).toEqual([200, 200]);
      expect(await statuses('/api/v1/files')).toEqual([503, 503]);
      await database.standby.start();
    });
    const seen = new Set<number>();
    const read = async () => {
      const found = await statuses('/cache/main/key');
      for (const status of found) seen.add(status);
      return found;
    };
    await expect.poll(read).toEqual([200, 200]);
    expect([...seen].sort()).toEqual([200, 503]);
    await expect.poll(problems, slowly).toEqual([]);
    expect(pods.map(({ restartsCount }) => restartsCount)).toEqual([1, 1]);
  });
});
