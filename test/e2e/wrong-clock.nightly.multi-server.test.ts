// One server's clock is eight days off, in a namespace that keeps replaced versions for seven.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { cairnServer } from '../../tools/processes/local-process.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn, runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

/** Adds the days in the file `days` to the clock of one node, in all its threads. */
async function skewOf(directory: string, nodeId: string) {
  const [script, file] = [join(directory, 'skew.cjs'), join(directory, 'days')];
  const set = (days: number) => writeFile(file, `${days}`);
  await set(0);
  await writeFile(
    script,
    `if (process.argv.includes('${nodeId}')) process.env.IS_SKEWED = '1';
    const [now, { readFileSync }] = [Date.now, require('node:fs')];
    if (process.env.IS_SKEWED) Date.now = () => now() + 86400000 * readFileSync(${JSON.stringify(file)}, 'utf8');`,
  );
  return { set, env: { NODE_OPTIONS: `--require ${script}` } };
}

function commandsIn(directory: string) {
  const cairn = async (server: string, line: string) => {
    const run = await runCairn(line.split(' '), { server, cwd: directory, env: { XDG_CACHE_HOME: directory } });
    expect(run).toMatchObject({ code: 0 });
    return run.stdout;
  };
  const put = async (server: string, name: string, body: string) =>
    expect((await fetch(`${server}/files/${name}`, { method: 'PUT', body })).ok).toBe(true);
  const statusOf = async (url: string) => (await fetch(url, { method: 'HEAD' })).status;
  return {
    cairn,
    async addVersions(server: string, text: string) {
      await put(server, 'docs/file', text);
      await mkdir(join(directory, 'site'), { recursive: true });
      await writeFile(join(directory, 'site', 'a'), text);
      await cairn(server, 'sync site --name docs/tree');
    },
    /** A change of the rules starts a scan, which visits `last` after `docs`. */
    async scan(server: string, last: string) {
      for (const text of ['1', '2']) await put(server, `${last}/file`, text);
      await cairn(server, `namespace set ${last} --keep-last 1 --yes`);
      await expect.poll(() => statusOf(`${server}/files/${last}/file?version=1`)).toBe(404);
    },
    async expectExpiry(server: string) {
      await cairn(server, 'namespace set brief --keep-last 1 --keep-within 2s --yes');
      for (const text of ['1', '2']) await put(server, 'brief/file', text);
      await expect.poll(() => statusOf(`${server}/files/brief/file?version=1`)).toBe(404);
    },
    async expectKept(server: string) {
      const paths = [1, 2].flatMap((version) => [
        `files/docs/file?version=${version}`,
        `trees/@docs%2Ftree@${version}/a`,
      ]);
      expect(await Promise.all(paths.map((path) => statusOf(`${server}/${path}`)))).toEqual([200, 200, 200, 200]);
    },
  };
}

const rule = 'namespace set docs --keep-last 1 --keep-within 7d --yes';

it.each([
  { days: 8, workers: '0' },
  { days: -8, workers: '1' },
])('keeps the versions in a Raft cluster: $days days, $workers workers', async ({ days, workers }) => {
  const directory = await testDirectory();
  const { set, env } = await skewOf(directory, 'master-3');
  const group = await RaftProcesses.start(directory, 3, { env, flags: ['--workers', workers] });
  onTestFinished(() => group.stop());
  const [right, , wrong] = group.urls as [string, string, string];
  const { cairn, addVersions, scan, expectKept } = commandsIn(directory);
  await cairn(right, rule);
  for (const text of ['1', '2']) await addVersions(wrong, text);
  await set(days);
  await addVersions(wrong, '3');
  await set(0);
  await scan(right, 'last');
  await expectKept(right);
});

const needed = etcdProgram && postgresPrograms && weedProgram;

describeWith('two servers on a bucket', 'weed, etcd and PostgreSQL', needed, (weed) => {
  it.each([
    { meta: 'etcd', days: 8, areCut: false },
    { meta: 'postgres', days: -8, areCut: false },
    { meta: 'postgres', days: 8, areCut: true },
  ])(
    'keep the versions with $meta, also after a restart: $days days, without calls: $areCut',
    async ({ meta, days, areCut }) => {
      const directory = await testDirectory();
      const { set, env } = await skewOf(directory, 'wrong');
      const bucket = await startSeaweed(weed);
      onTestFinished(() => bucket.stop());
      const database = await (meta === 'etcd' ? startEtcd(etcdProgram!, 1) : startPostgres(postgresPrograms!));
      onTestFinished(() => database.stop());
      const address = 'url' in database ? database.url : database.endpoints[0]!;
      const flags = ['--store', 's3://cairn/clocks', '--meta', meta, `--${meta}`, address, '--workers', '1'];
      const [ports, variables] = [await freePorts(2), { ...bucket.variables, ...env }];
      const start = async (nodeId: string, port: number) => {
        const advertise = areCut ? ['--advertise', `127.0.0.1:${(await freePorts(1))[0]}`] : [];
        const server = cairnServer(bundledCairn, nodeId, {
          directory,
          flags: [...flags, ...advertise],
          variables,
          port,
        });
        onTestFinished(() => server.kill());
        await server.start();
        return server;
      };
      // The first server is the coordinator, and so runs the scans.
      const [wrong, right] = [await start('wrong', ports[0]!), await start('right', ports[1]!)];
      const { cairn, addVersions, scan, expectKept, expectExpiry } = commandsIn(directory);
      await expectExpiry(right.url);
      await cairn(right.url, rule);
      for (const text of ['1', '2']) await addVersions(right.url, text);
      await set(days);
      await scan(right.url, 'later');
      await expectKept(right.url);
      await wrong.kill('SIGTERM');
      await wrong.start();
      await addVersions(wrong.url, '3');
      await scan(right.url, 'last');
      await expectKept(right.url);
      if (areCut)
        await expect
          .poll(async () => (await runCairn(['status'], { server: wrong.url })).stdout, { interval: 2000 })
          .toContain('expire only by the earliest clock');
    },
  );
});
