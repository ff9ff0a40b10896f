// What status, the probes and the metrics report for real processes while the metadata or other nodes fail.

import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFailed } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { connect } from '../../../src/client/connect.js';
import { textKey } from '../../../src/meta/keys.js';
import { useCluster } from '../../support/cluster/shared-cluster.js';
import { etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { finished, runCairn, spawnCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

/** The conditions that `cairn status` reports, each with its node. Its exit code must agree. */
async function problemsAt(server: string): Promise<string[]> {
  const { code, stdout } = await runCairn(['status', '--json'], { server });
  const { problems } = JSON.parse(stdout) as { problems: { code: string; node?: string }[] };
  expect(code).toBe(problems.length === 0 ? exitCodes.ok : exitCodes.unwell);
  return problems.map(({ code, node }) => (node === undefined ? code : `${code} ${node}`));
}

async function probe(url: string): Promise<object> {
  const response = await fetch(url).catch(() => undefined);
  return { http: response?.status, ...((await response?.json()) as object) };
}

describe('a Raft cluster', () => {
  const shared = useCluster();

  it('reports dead nodes immediately, a lost quorum, and the peers that a starting node waits for', async () => {
    const { group } = shared();
    const server = group.urlOf('master-1')!;
    const cluster = (...args: string[]) => runCairn(['cluster', ...args], { server });
    await expect.poll(() => problemsAt(server)).toEqual([]);
    expect(await cluster('ok-to-stop', 'master-2', '--wait', '2m')).toMatchObject({ code: exitCodes.ok });

    await group.kill('master-3');
    expect(await problemsAt(server)).toContainEqual(expect.stringMatching(/^node_\w+ master-3$/));
    expect(await cluster('status')).toMatchObject({
      code: exitCodes.unwell,
      stdout: expect.stringContaining('master-3'),
    });
    expect(await cluster('ok-to-stop', 'master-2')).toMatchObject({ code: exitCodes.unwell });
    await expect.poll(async () => (await cluster('ok-to-stop', 'master-3')).code).toBe(exitCodes.ok);

    await group.kill('master-2');
    await expect
      .poll(() => probe(`${server}/healthz`))
      .toEqual({
        http: 503,
        status: 'read_only',
        reason: 'no_leader',
        waiting_for: expect.arrayContaining(['master-2', 'master-3']),
      });
    expect(await probe(`${server}/livez`)).toEqual({ http: 200, status: 'alive' });
    expect(await problemsAt(server)).toEqual(expect.arrayContaining(['no_leader master-1', 'cut_off']));
    expect((await cluster('status')).stdout).toMatch(/^\S+ is failing: 3 nodes\n/);
    const metrics = await (await fetch(`${server}/metrics`)).text();
    for (const line of ['cairn_health{part="metadata"} 3', 'cairn_health{part="replicas"} 2', 'cairn_read_only 1']) {
      expect(metrics).toContain(`${line}\n`);
    }

    await group.kill('master-1');
    const starting = group.start('master-1');
    await expect
      .poll(() => probe(`${server}/healthz`))
      .toEqual({ http: 503, status: 'starting', waiting_for: expect.arrayContaining(['master-2', 'master-3']) });
    expect(await probe(`${server}/livez`)).toEqual({ http: 200, status: 'alive' });
    expect((await runCairn(['status'], { server })).stdout).toMatch(/waiting for master-[23], master-[23]\n/);
    await Promise.all([starting, group.start('master-2'), group.start('master-3')]);
    await expect.poll(() => problemsAt(server)).toEqual([]);
  });

  it('reports that two old directories have elected a leader, and recovers from the third node', async () => {
    const { group, directory } = shared();
    const [whole, ...restored] = group.names as [string, string, string];
    const startAll = (names: readonly string[]) => Promise.all(names.map((name) => group.start(name)));
    await group.stop();
    for (const name of restored) await cp(join(directory, name), join(directory, `${name}.old`), { recursive: true });
    await startAll(group.names);
    const kv = connect(group.urlOf(whole)!);
    const metadata = await kv.metadata();
    for (let i = 0; i < 300; i++)
      await metadata.txn({ success: [{ kind: 'put', key: textKey('new'), value: textKey(`${i}`) }] });
    kv.close();
    await group.stop();
    for (const name of restored) {
      await rm(join(directory, name), { recursive: true });
      await cp(join(directory, `${name}.old`), join(directory, name), { recursive: true });
    }
    await startAll(restored);
    const servers = group.urls;
    const third = spawnCairn([
      'serve',
      '--meta',
      'raft',
      '--node-id',
      whole,
      '--peer-listen',
      group.peerAddressOf(whole),
      '--data',
      join(directory, whole),
      '--listen',
      '127.0.0.1:0',
      '--workers',
      '0',
      '--log-level',
      'info',
    ]);
    const ended = finished(third);
    onTestFailed(async () => {
      const { code, stdout, stderr } = await ended;
      process.stderr.write(
        `${whole} ${code === undefined ? 'was killed' : `exited with ${code}`}:\n${stdout}${stderr}`,
      );
    });
    try {
      await expect
        .poll(async () => (await Promise.all(servers.map(problemsAt))).flat())
        .toContainEqual(expect.stringMatching(/^metadata_diverged/));
    } finally {
      third.kill('SIGKILL');
      await ended;
    }
    await group.stop();
    const recover = ['cluster', 'recover', '--data', join(directory, whole)];
    expect((await runCairn(recover)).stderr).toMatch(/log ends at term \d+, index \d{3}/);
    expect((await runCairn([...recover, '--yes'])).code).toBe(exitCodes.ok);
    await group.start(whole);
    expect((await runCairn(['meta', 'get', 'new'], { server: group.urlOf(whole) })).stdout).toContain('299');
  });
});

describeWith('etcd', 'etcd', etcdProgram, (program) => {
  it('reports an etcd that is over its quota, dead, or wiped', () =>
    withDirectory(async (directory) => {
      const etcd = await startEtcd(program, 1);
      const [member] = etcd.members;
      const flags = ['--data', join(directory, 'data'), '--meta', 'etcd', '--etcd', member!.url];
      const server = await startCairnServer(flags, { ownProcess: true });
      const call = async (path: string, body: object) => {
        const response = await fetch(`${member!.url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
        expect(response.status).toBe(200);
      };
      const reason = async () => ((await probe(`${server.url}/healthz`)) as { reason?: string }).reason;
      try {
        await expect.poll(() => problemsAt(server.url)).toEqual([]);
        await call('maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE', memberID: '1' });
        await expect.poll(() => problemsAt(server.url)).toContain('etcd_full node-1');
        expect(await reason()).toBe('etcd_full');
        await call('maintenance/alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE', memberID: '1' });
        await expect.poll(reason).toBe(undefined);

        await member!.kill();
        await expect.poll(reason).toBe('etcd_unreachable');
        await member!.start();
        await expect.poll(() => problemsAt(server.url)).toEqual([]);

        await call('kv/deleterange', { key: btoa('cairn/'), range_end: btoa('cairn0') });
        await expect.poll(() => problemsAt(server.url)).toContain('metadata_replaced node-1');
      } finally {
        await server.stop('SIGKILL');
        await etcd.stop();
      }
    }));
});
