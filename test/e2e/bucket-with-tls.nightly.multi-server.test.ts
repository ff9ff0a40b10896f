// Follows docs/operating/bucket-with-tls.md on three machines, with the files of deploy/, MinIO, PostgreSQL, HAProxy and Prometheus.
// The database then fails for longer than the grace period, and finally everything but the backup is lost.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, chmod, chown, copyFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { findPostgres, postgresServer, postgresUser } from '../../tools/processes/postgres-process.js';
import { minioProgram, startMinio } from '../support/bucket/minio.js';
import { isInOwnNetwork, makeHosts, ownNetworks, runInOwnNetwork } from '../support/network/own-network.js';
import { Machine } from '../support/processes/machine.js';
import { findProgram } from '../support/runner/find-program.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { testDirectory } from '../support/servers/tiers.js';

const run = promisify(execFile);
const page = readProjectFile('docs/operating/bucket-with-tls.md');
const blocks = [...page.matchAll(/^```\w+\n([\s\S]*?)^```$/gm)].map(([, code]) => code!);
/** The test itself, which has the bucket and the database. */
const router = '192.0.2.1';
const withPassword = (password: string) =>
  `cairn() { if [ "$1" = put ]; then command cairn "$@"; else command cairn "$@" <<< '${password}'; fi; }\n`;

/** Makes a server on loopback reachable from the machines. */
async function expose(port: number, target: number): Promise<void> {
  const server = createServer((socket) => pipeline(socket, connect(target, '127.0.0.1'), socket, () => {}));
  await once(server.listen(port, router), 'listening');
  onTestFinished(() => void server.close());
}

async function startDatabase(directory: string) {
  const [programs, data] = [findPostgres()!, join(directory, 'postgres/data')];
  const database = postgresServer(programs, join(directory, 'postgres'), 5433);
  onTestFinished(() => database.kill());
  await database.start();
  await database.kill();
  const names = '-subj /CN=db -addext subjectAltName=DNS:db.example.com';
  await run('openssl', `req -x509 -newkey rsa:2048 -nodes ${names} -keyout server.key -out server.crt`.split(' '), {
    cwd: data,
  });
  await chown(join(data, 'server.key'), postgresUser!.uid, postgresUser!.gid);
  await copyFile(join(data, 'server.crt'), join(directory, 'postgres-ca.crt'));
  await appendFile(join(data, 'postgresql.conf'), 'ssl = on\n');
  await database.start();
  await expose(5432, 5433);
  const psql = (text: string, user = 'admin') => {
    const statements = text
      .trim()
      .split('\n')
      .flatMap((line) => ['-c', line]);
    return run(join(programs, 'psql'), [database.url.replace('cairn', user), '-v', 'ON_ERROR_STOP=1', ...statements]);
  };
  // The page needs the name of the test's superuser.
  await psql(`create role admin superuser login password '${new URL(database.url).password}'`, 'cairn');
  await psql('alter role cairn rename to owner');
  return { database, psql };
}

async function followPage(): Promise<void> {
  const directory = await testDirectory();
  // PostgreSQL runs as another user. This run has a temporary directory of its own.
  await chmod(tmpdir(), 0o711);
  const unused = new Set(blocks);
  const step = (text: string) => {
    const code = blocks.find((block) => block.includes(text))!;
    unused.delete(code);
    // The machines share the root directory.
    return code.replaceAll('/backup/cairn', '/var/lib/backup');
  };
  const hosts = await makeHosts(3);
  const names = ['a.cairn', 'b.cairn', 'cairn'].map((name, at) => `${hosts[at]!.address} ${name}.example.com\n`);
  const dns = `127.0.0.1 localhost\n${router} db.example.com\n${names.join('')}`;
  const [a, b, third] = (await Promise.all(
    hosts.map((host, at) => Machine.start(join(directory, `${at}`), host, dns)),
  )) as [Machine, Machine, Machine];
  onTestFailed(() => void process.stderr.write([a, b, third].map(({ journal }) => journal.slice(-4000)).join('\n\n')));
  expect(page).toContain(`the third, at ${hosts[2]!.address}`);
  const minio = await startMinio(minioProgram!);
  onTestFinished(() => minio.stop());
  await expose(9001, Number(new URL(minio.url).port));
  const { database, psql } = await startDatabase(directory);
  await run('bash', ['-ec', step('openssl req')], { cwd: directory });
  for (const machine of [a, b, third])
    for (const file of ['ca.crt', 'tls.crt', 'tls.key', 'postgres-ca.crt'])
      await copyFile(join(directory, file), join(machine.directory, 'srv', file));
  await third.run('sed -i s,/backup/cairn,/var/lib/backup, deploy/systemd/cairn-backup.service');

  const setUpServers = async (prefix: string, password: string) => {
    await psql(step('create role'));
    for (const [machine, name] of [
      [a, 'a'],
      [b, 'b'],
    ] as const) {
      const configure = step('name=a')
        .replace('name=a', `name=${name}`)
        .replace('my-bucket/cairn', `cairn/${prefix}`)
        .replace('eu-west-1', `us-east-1\nAWS_ENDPOINT_URL=http://${router}:9001`)
        .replace('YOUR-KEY', minio.variables.AWS_ACCESS_KEY_ID!)
        .replace('YOUR-SECRET', minio.variables.AWS_SECRET_ACCESS_KEY!);
      await machine.run(`userdel cairn 2> /dev/null || true\nrm -rf /var/lib/cairn\n${configure}`);
    }
    await a.run(step('--now cairn-bucket'));
    await expect.poll(() => a.journal).toContain('--role admin --config FILE');
    await a.run(withPassword(password) + step('user add root'));
    for (const machine of [a, b]) {
      machine.journal = '';
      await machine.run(step('--now cairn-bucket'));
    }
    for (const machine of [a, b]) await expect.poll(() => machine.journal).toContain('listening on https://');
  };
  const exports = `${/^export .*$/m.exec(page)![0]}\n`;
  const client = (commands: string, password = 'first password') =>
    third.run(exports + withPassword(password) + commands);
  const untilReady = () =>
    expect.poll(() => client('curl -s --cacert $CAIRN_CA $CAIRN_SERVER/readyz')).toContain('serving');
  const query = async (expression: string): Promise<Record<string, string>[]> => {
    const text = await third.run(`curl -s localhost:9090/api/v1/query --data-urlencode 'query=${expression}'`);
    return JSON.parse(text).data.result.map(({ metric }: { metric: object }) => metric);
  };
  const poll = (expression: string) => expect.poll(() => query(expression), { interval: 2000 });

  await setUpServers('first', 'first password');
  await third.run(step('restart haproxy'));
  await untilReady();
  const checked = await client(step('cluster nodes'));
  expect([checked.match(/\tonline\t/g)?.length, checked.endsWith('all is well\n')]).toEqual([2, true]);
  const removal = a.run('cairn user remove root --config /etc/cairn/cairn-bucket.toml');
  await expect(removal).rejects.toThrow('root is the last admin');
  await client(step('user add prometheus'));
  await client('printf kept > note && cairn file put note && cairn user add ann --namespace web=read,write');
  await poll('cairn_health{part="nodes"} == 0').toHaveLength(2);
  expect(await query('cairn_backup_completed_timestamp_seconds')).toEqual([]);
  await client(`userdel cairn 2> /dev/null || true\n${step('user add backup')}`);
  await poll('time() - cairn_backup_completed_timestamp_seconds < 600').toHaveLength(2);
  expect(await query('ALERTS')).toEqual([]);

  await database.kill();
  const cause = 'ALERTS{alertname="CairnUnavailable",alertstate="firing",code="postgres_unreachable"}';
  await poll(cause).toHaveLength(2);
  // Four scrapes after the grace period.
  while ((await query('count_over_time(cairn_health_condition{code="no_metadata"}[5m]) >= 4')).length < 2) {
    expect(await query(cause)).toHaveLength(2);
    await sleep(3000);
  }
  expect([
    (await query(cause)).length,
    await query('ALERTS{severity="critical",code!="postgres_unreachable"}'),
  ]).toEqual([2, []]);
  expect(await query('cairn_store_blobs')).toEqual([]);
  await database.start();
  await poll('ALERTS{severity="critical"}').toEqual([]);

  await Promise.all([a, b].map((machine) => machine.stop('cairn-bucket')));
  await psql('drop database cairn with (force)\ndrop role cairn');
  await setUpServers('second', 'second password');
  await untilReady();
  expect(await client(step('--with-accounts'), 'second password')).toContain('tokens: ann, backup, prometheus\n');
  await client(step('sed -i'));
  // The backup that takes the repository over prunes nothing. The next one prunes the others of the same day.
  const snapshots = 'cairn backup /var/lib/backup --list | cut -f1';
  expect(await client(`cairn file get note && ${snapshots}`)).toBe('kept2\n1\n');
  await client('systemctl start cairn-backup');
  expect(await client(snapshots)).toBe('3\n');
  expect(await client('cairn login --user ann && cairn status')).toContain('ann: read, write in web');
  await poll('cairn_backup_completed_timestamp_seconds').toHaveLength(2);
  expect([...unused]).toEqual([]);
}

const programs =
  ['haproxy', 'prometheus', 'openssl', 'curl'].every(findProgram) && minioProgram && findPostgres() && ownNetworks;

describeWith('the page on a bucket', 'root, minio, postgres, haproxy and prometheus', programs || undefined, () => {
  it('leads to a deployment that alerts, and that a backup recovers', async ({ signal }) => {
    if (isInOwnNetwork) await followPage();
    else expect(await runInOwnNetwork(import.meta.filename, { signal })).toBe(0);
  });
});
