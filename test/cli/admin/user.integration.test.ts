// cairn user and cairn token, from the first admin to a public server with TLS.

import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as tlsConnect } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { useAuthority } from '../../support/network/certificates.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';

const password = 'correct horse';
const authority = useAuthority();
let data: string;
let server: CairnServerProcess | undefined;
beforeAll(() => {
  data = mkdtempSync(join(tmpdir(), 'cairn-user-'));
});
afterEach(async () => {
  await server?.stop();
  server = undefined;
});
afterAll(() => rmSync(data, { recursive: true }));

const lines = (text: string) => text.split('\n').filter((line) => line !== '');

describe('cairn user', () => {
  it('creates the first account offline in a new directory', async () => {
    expect(await runCairn(['user', 'add', 'ann', '--data', data], { input: `${password}\n` })).toMatchObject({
      code: 1,
    });
    const short = await runCairn(['user', 'add', 'root', '--role', 'admin', '--data', data], { input: 'short\n' });
    expect(short).toMatchObject({ code: 2, stdout: '' });
    const added = await runCairn(['user', 'add', 'root', '--role', 'admin', '--data', data], {
      input: `${password}\n`,
    });
    expect(added).toMatchObject({ code: 0, stderr: '' });
    expect(added.stdout).toMatch(/^root admin \S+Z\n$/);
    expect(
      lines((await runCairn(['user', 'list', '--data', data, '--json'])).stdout).map((line) => JSON.parse(line)),
    ).toEqual([{ name: 'root', roles: ['admin'], email: '', created_at: expect.any(String) }]);
  });

  it('then requires credentials on the server', async () => {
    server = await startCairnServer(['--data', data, '--log-level', 'trace']);
    const root = { server: server.url, env: { CAIRN_PASSWORD: password } };
    expect(await runCairn(['ls'], { server: server.url })).toMatchObject({ code: 1, stdout: '' });
    expect(await runCairn(['ls', '--user', 'root'], root)).toMatchObject({ code: 0 });
    expect(await runCairn(['ls', '--user', 'root'], { ...root, env: { CAIRN_PASSWORD: 'wrong horse' } })).toMatchObject(
      {
        code: 1,
      },
    );
    expect(await runCairn(['ls', '--user', 'root'], { server: server.url })).toMatchObject({ code: 2 });
    expect(await runCairn(['ls', '--user', 'root', '--token', 'x'], root)).toMatchObject({ code: 2 });
    // The server has locked the directory.
    expect((await runCairn(['user', 'list', '--data', data])).code).not.toBe(0);

    const added = await runCairn(['user', 'add', 'ci', '--role', 'writer', '--no-password', '--user', 'root'], root);
    expect(added).toMatchObject({ code: 0 });
    const made = [
      'token',
      'create',
      '--account',
      'ci',
      '--label',
      'builds',
      '--allow',
      'read,write',
      '--expires',
      '90d',
    ];
    const created = await runCairn([...made, '--user', 'root', '--json'], root);
    const { id, token, operations } = JSON.parse(created.stdout);
    expect(operations).toEqual(['read', 'write']);
    const ci = { server: server.url, env: { CAIRN_TOKEN: token as string } };
    const put = await runCairn(['put', '-'], { ...ci, input: 'hello' });
    expect(put).toMatchObject({ code: 0 });
    const digest = put.stdout.split(' ')[0]!;
    expect((await runCairn(['get', digest, '--token', token], { server: server.url })).stdout).toBe('hello');
    expect(await runCairn(['rm', digest], ci)).toMatchObject({ code: 1 });
    expect(await runCairn(['user', 'list'], ci)).toMatchObject({ code: 1, stdout: '' });

    // A live token follows the role of its account.
    const role = (name: string, to: string) => runCairn(['user', 'role', name, to, '--user', 'root'], root);
    expect((await role('ci', 'reader')).stdout).toMatch(/^ci reader \S+Z\n$/);
    expect(await runCairn(['put', '-'], { ...ci, input: 'more' })).toMatchObject({ code: 1 });
    expect((await runCairn(['get', digest], ci)).stdout).toBe('hello');
    expect(await role('ci', 'writer')).toMatchObject({ code: 0 });
    expect(await runCairn(['put', '-'], { ...ci, input: 'more' })).toMatchObject({ code: 0 });
    expect(await role('root', 'writer')).toMatchObject({ code: 1 });
    expect(await role('ci', 'king')).toMatchObject({ code: 2 });

    // A token is valid only as long as its signing key.
    const rotate = (...flags: string[]) => runCairn(['token', 'rotate-key', ...flags, '--user', 'root'], root);
    expect(await rotate('--overlap', '1h')).toMatchObject({ code: 0 });
    expect((await runCairn(['token', 'list'], ci)).stdout).toMatch(new RegExp(`^${id} read,write \\S+Z builds\n$`));
    const mistaken = await runCairn(['token', 'revoke', ci.env.CAIRN_TOKEN], ci);
    expect(mistaken).toMatchObject({ code: 3, stderr: expect.stringContaining('give its ID') });
    expect(mistaken.stderr).not.toContain(ci.env.CAIRN_TOKEN);
    expect(await runCairn(['token', 'revoke', 'none', id, '--account', 'ci', '--user', 'root'], root)).toMatchObject({
      code: 3,
    });
    expect(await runCairn(['get', digest], ci)).toMatchObject({ code: 1, stdout: '' });
    expect(await runCairn(['token', 'rotate-key'], ci)).toMatchObject({ code: 1 });
    expect(await rotate('--overlap', '1y')).toMatchObject({ code: 2 });
    const short = await runCairn(['token', 'create', '--account', 'ci', '--user', 'root'], root);
    const again = { server: server.url, env: { CAIRN_TOKEN: short.stdout.trim() } };
    expect(await runCairn(['get', digest], again)).toMatchObject({ code: 0 });
    expect((await runCairn(['token', 'create'], again)).stderr).toContain('it expires with the login or token');
    const listed = lines((await runCairn(['token', 'list', '--json'], again)).stdout).map((line) => JSON.parse(line));
    const parents = listed.flatMap(({ parent_id }) => parent_id ?? []);
    expect(parents).toEqual([/^token (\w+)/m.exec(short.stderr)![1]]);
    const own = await runCairn(['token', 'create', '--user', 'root'], root);
    const mistyped = {
      server: server.url,
      env: { CAIRN_TOKEN: own.stdout, CAIRN_PASSWORD: 'mistyped' },
      input: 'new password\n',
    };
    expect(await runCairn(['user', 'passwd'], mistyped)).toMatchObject({
      code: 1,
      stderr: 'cairn: the old password is wrong\n',
    });
    expect(await rotate()).toMatchObject({ code: 0 });
    expect(await runCairn(['get', digest], again)).toMatchObject({ code: 1 });
    expect((await runCairn(['token', 'list', '--account', 'ci', '--user', 'root'], root)).stdout).toBe('');

    const passwd = await runCairn(['user', 'passwd', 'root', '--user', 'root'], { ...root, input: 'new password\n' });
    expect(passwd).toMatchObject({ code: 0 });
    expect(await runCairn(['user', 'list', '--user', 'root'], root)).toMatchObject({ code: 1 });
    const after = { ...root, env: { CAIRN_PASSWORD: 'new password' } };
    expect(await runCairn(['user', 'remove', 'root', '--user', 'root'], after)).toMatchObject({ code: 1 });
    expect(await runCairn(['user', 'remove', 'ci', '--user', 'root'], after)).toMatchObject({ code: 0 });
    expect(lines((await runCairn(['user', 'list', '--user', 'root'], after)).stdout)).toHaveLength(1);
    const back = await runCairn(['user', 'passwd', 'root', '--user', 'root'], { ...after, input: `${password}\n` });
    expect(back).toMatchObject({ code: 0 });
    const secrets = [password, 'new password', token];
    for (const secret of secrets) expect(server.stderr() + server.stdout()).not.toContain(secret);
  });

  it('removes the last account only offline, which disables authentication', async () => {
    expect(await runCairn(['user', 'remove', 'root', '--data', data])).toMatchObject({ code: 0 });
    const exposed = await runCairn(['serve', '--listen', '0.0.0.0:0', '--data', data]);
    expect(exposed.code).not.toBe(0);
    expect(exposed.stderr).toContain('cairn user add');
    server = await startCairnServer(['--data', data]);
    expect(await runCairn(['ls'], { server: server.url })).toMatchObject({ code: 0 });
  });

  it('creates a data directory only for the first account', async () => {
    const none = join(data, 'none');
    expect((await runCairn(['user', 'list', '--data', none])).code).not.toBe(0);
    expect(existsSync(none)).toBe(false);
  });

  it.each([
    [['serve', '--tls-cert', 'x']],
    [['serve', '--tls-client-ca', 'x']],
    [['serve', '--tls-cert', 'x', '--tls-key', 'x', '--tls-client-account', 'ci']],
    [['serve', '--allow-registration', 'admin']],
    [['user', 'add', 'ann', '--role', 'king']],
    [['token', 'create', '--allow', 'fly']],
    [['token', 'create', '--expires', 'soon']],
    [['ls', '--ca', '/none']],
  ])('refuses %j', async (args) => {
    expect(await runCairn(args)).toMatchObject({ code: 2, stdout: '' });
  });

  it.each([
    [[], []],
    [['reader'], ['ROLE_READER']],
  ])('gives a registered account only the role that --allow-registration names: %j', async (role, roles) => {
    const own = join(data, `registered-${role}`);
    await runCairn(['user', 'add', 'root', '--role', 'admin', '--no-password', '--data', own]);
    server = await startCairnServer(['--data', own, '--allow-registration', ...role]);
    const response = await fetch(`${server.url}/cairn.v1.AccountService/Register`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ username: 'eve', password }),
    });
    const { user } = (await response.json()) as { user: { roles?: string[] } };
    expect(user.roles ?? []).toEqual(roles);
  });

  it('allows non-loopback addresses with accounts, also over TLS', async () => {
    const ownData = join(data, 'reached-by-others');
    const admin = ['user', 'add', 'root', '--role', 'admin', '--data', ownData];
    expect(await runCairn(admin, { input: `${password}\n` })).toMatchObject({ code: 0 });
    const { files, put } = authority.place(authority.issue('localhost'));
    const tls = ['--tls-cert', files.cert, '--tls-key', files.key];
    const args = ['--listen', '0.0.0.0:0', '--data', ownData, ...tls];
    server = await startCairnServer(args, { ownProcess: true });
    const { url, child } = server;
    expect(url).toMatch(/^https:\/\/0\.0\.0\.0:/);
    const at = { server: url.replace('0.0.0.0', 'localhost'), env: { CAIRN_PASSWORD: password } };
    expect(await runCairn(['ls', '--user', 'root'], at)).toMatchObject({ code: 4 });
    expect(await runCairn(['ls', '--user', 'root', '--ca', authority.ca], at)).toMatchObject({ code: 0 });
    expect(
      await runCairn(['put', '-', '--user', 'root'], {
        ...at,
        env: { ...at.env, CAIRN_CA: authority.ca },
        input: 'x',
      }),
    ).toMatchObject({
      code: 0,
    });
    const serial = async () => {
      const socket = tlsConnect({ host: 'localhost', port: Number(new URL(url).port), ca: authority.trusted });
      try {
        await once(socket, 'secureConnect');
        return socket.getPeerCertificate().serialNumber;
      } finally {
        socket.destroy();
      }
    };
    const before = await serial();
    put(authority.issue('localhost'));
    child.kill('SIGHUP');
    await expect.poll(serial).not.toBe(before);
  });
});
