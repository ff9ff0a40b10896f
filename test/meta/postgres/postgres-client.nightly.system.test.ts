// Connections to a real PostgreSQL: passwords, TLS, unsuitable servers and a pooler.

import { chown, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { everyKey, textKey } from '../../../src/meta/keys.js';
import { localProcess } from '../../../tools/processes/local-process.js';
import { postgresUser } from '../../../tools/processes/postgres-process.js';
import { iterate, putOne, take } from '../../conformance/kv-kit.js';
import { type Postgres, postgresPrograms, startPostgres } from '../../support/metadata/postgres.js';
import { useAuthority } from '../../support/network/certificates.js';
import { freePorts } from '../../support/network/free-ports.js';
import { findProgram } from '../../support/runner/find-program.js';
import { describeWith } from '../../support/runner/shared.js';

describeWith('with a real PostgreSQL', 'postgres', postgresPrograms, (programs) => {
  const [authority, otherAuthority] = [useAuthority(), useAuthority()];
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
  });
  afterEach(() => postgres.closeEngines());
  afterAll(() => postgres.stop());

  const outcome = (query: string, variables = {}) =>
    postgres.open({ url: `${postgres.url}?${query}`, variables }).then(
      () => 'opened',
      (error) => inspect(error),
    );

  async function place(name: string, content: string | Buffer): Promise<string> {
    const path = join(postgres.data, name);
    await writeFile(path, content, { mode: 0o600 });
    if (postgresUser !== undefined) await chown(path, postgresUser.uid, postgresUser.gid);
    return path;
  }

  async function restart(settings: string): Promise<void> {
    await place('postgresql.auto.conf', settings);
    await postgres.server.kill();
    await postgres.server.start();
  }

  it('names what is wrong, without the password', async () => {
    const refused = await outcome('password=hunter2');
    expect(refused).toMatch(/password authentication failed/);
    expect(refused).not.toContain('hunter2');
    expect(await outcome('dbname=absent')).toMatch(/"absent" does not exist/);
    expect(await outcome('channel_binding=require')).toMatch(/channel_binding=require needs TLS/);
    expect(await outcome('sslmode=require')).toMatch(/does not support SSL/);
    await expect(postgres.open({ url: postgres.url.replace(/:\w+@/, '@') })).rejects.toThrow(/PGPASSWORD/);
  });

  it('skips a host that is down, and reads the password for each connection', async () => {
    await postgres.sql("create role rotated superuser login password 'first'");
    let password = 'first';
    const url = `postgres://rotated@127.0.0.1:${(await freePorts(1))[0]},${new URL(postgres.url).host}/postgres`;
    const kv = await postgres.open({ url, schema: 'rotated', readPassword: () => password });
    password = 'second';
    await postgres.sql("alter role rotated password 'second'");
    await postgres.sql("select pg_terminate_backend(pid, 60000) from pg_stat_activity where usename = 'rotated'");
    expect(await putOne(kv, textKey('key'))).toBe(2);
  });

  it('refuses a standby, and a server without fsync unless it is Neon', async () => {
    const signal = await place('standby.signal', '');
    await restart('');
    expect(await outcome('')).toMatch(/needs the primary/);
    await rm(signal);
    await restart('fsync = off');
    expect(await outcome('')).toMatch(/fsync is off/);
    await restart("fsync = off\nneon.timeline_id = '0123456789abcdef0123456789abcdef'");
    const asNeon = await outcome('');
    await restart('');
    expect(asNeon).toBe(await outcome(''));
  });

  describeWith('behind PgBouncer', 'pgbouncer', findProgram('pgbouncer'), (program) => {
    it.each(['transaction', 'statement'])('commits and watches in %s mode', async (mode) => {
      const [port] = await freePorts(1);
      const { port: direct, password } = new URL(postgres.url);
      const settings = [
        ...['[databases]', `postgres = host=127.0.0.1 port=${direct} pool_size=2`, '[pgbouncer]'],
        ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', `pool_mode = ${mode}`],
        ...['auth_type = scram-sha-256', `auth_file = ${await place('users', `"cairn" "${password}"\n`)}`],
      ];
      const url = `${postgres.url}?port=${port}`;
      const open = () => postgres.open({ url, schema: mode });
      const command = [program, await place('pgbouncer.ini', settings.join('\n'))];
      const pooler = localProcess({ url, command, user: postgresUser, isServing: () => open().then(() => true) });
      await pooler.start();
      try {
        const [writer, watcher] = [await open(), await open()];
        const watched = take(iterate(watcher.watch(everyKey, { from: 1 })), 20);
        for (let i = 0; i < 20; i++) await putOne(writer, textKey(`${i}`));
        expect((await watched).at(-1)!.revision).toBe(21);
      } finally {
        await pooler.kill();
      }
    });
  });

  it('verifies the server, and presents a client certificate', async () => {
    await place('server.crt', await readFile(authority.server.cert));
    await place('server.key', await readFile(authority.server.key));
    await place('ca.crt', authority.trusted);
    await place('pg_hba.conf', 'hostssl template1 all all cert\nhostssl all all all scram-sha-256\n');
    await restart("ssl = on\nssl_ca_file = 'ca.crt'");
    expect(await outcome('')).toBe('opened');
    expect(await outcome('channel_binding=require')).toBe('opened');
    expect(await outcome('sslmode=disable')).toMatch(/pg_hba/);
    expect(await outcome('sslmode=verify-full', { PGSSLROOTCERT: authority.ca })).toBe('opened');
    expect(await outcome('', { PGSSLMODE: 'verify-full' })).toMatch(/certificate/);
    expect(await outcome(`sslmode=require&sslrootcert=${otherAuthority.ca}`)).toMatch(/certificate/);
    expect(await outcome('dbname=template1')).toMatch(/client certificate/);
    const { cert, key } = authority.issue('cairn');
    expect(await outcome('dbname=template1', { PGSSLCERT: cert, PGSSLKEY: key })).toBe('opened');
    expect(await outcome('dbname=template1&channel_binding=require', { PGSSLCERT: cert, PGSSLKEY: key })).toMatch(
      /scram-sha-256/,
    );
  });
});
