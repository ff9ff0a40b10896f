import { chmodSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { silentUrl } from '../support/network/silent-address.js';
import {
  type CairnServerProcess,
  type RunOptions,
  runCairn,
  startCairnServer,
} from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const password = 'correct horse';
const work = suiteDirectory('login');
const config = join(work, 'config');
const file = join(config, 'cairn', 'logins.json');
let server: CairnServerProcess;

const run = (args: string[], options: RunOptions = {}) =>
  runCairn(args, { server: server.url, ...options, env: { XDG_CONFIG_HOME: config, ...options.env } });
const logIn = (name: string, input = `${password}\n`) => run(['login', '--user', name], { input });
const tokensOf = async (name: string) => {
  const options = { env: { CAIRN_PASSWORD: password } };
  const { stdout } = await run(['token', 'list', '--user', 'root', '--account', name, '--json'], options);
  return stdout.split('\n').filter((line) => line !== '');
};

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

it('does not prompt if the server has no accounts', async () => {
  const { code, stderr } = await run(['login']);
  expect(code).toBe(exitCodes.failed);
  expect(stderr).toContain('user add NAME --role admin');
  expect((await run(['user', 'add', 'root', '--role', 'admin'], { input: `${password}\n` })).code).toBe(exitCodes.ok);
  expect((await run(['ls'])).stderr).toMatch(/log in with ".* login"/);
});

it('authenticates later commands until logout', async () => {
  expect(await logIn('root')).toMatchObject({ code: exitCodes.ok, stderr: '' });
  expect([statSync(file).mode & 0o777, statSync(join(config, 'cairn')).mode & 0o777]).toEqual([0o600, 0o700]);
  expect(readFileSync(file, 'utf8')).not.toContain(password);
  expect((await run(['ls'])).code).toBe(exitCodes.ok);
  expect((await run(['status'])).stdout).toMatch(/^you +root:/m);

  // A second login replaces the first.
  const [first] = await tokensOf('root');
  expect((await logIn('root')).code).toBe(exitCodes.ok);
  const second = await tokensOf('root');
  expect(second).toHaveLength(1);
  expect(second).not.toEqual([first]);

  expect(await run(['logout'])).toMatchObject({ code: exitCodes.ok, stderr: '' });
  expect(await tokensOf('root')).toEqual([]);
  expect(readFileSync(file, 'utf8')).toBe('{}\n');
  expect((await run(['ls'])).code).toBe(exitCodes.failed);
  expect((await run(['logout'])).code).toBe(exitCodes.ok);
});

it('names CAIRN_SERVER if other commands would use another server', async () => {
  const args = ['login', '--user', 'root', '--server', server.url];
  const options = { server: silentUrl, input: `${password}\n`, env: { XDG_CONFIG_HOME: join(work, 'other') } };
  expect((await run(args, options)).stderr).toContain(`export CAIRN_SERVER=${server.url}\n`);
  expect((await run([...args, '--json'], options)).stderr).toBe('');
  expect((await run(args, { ...options, server: `${server.url}/` })).stderr).toBe('');
  await run(['logout'], { env: options.env });
});

it('saves nothing for a wrong password', async () => {
  const { code, stderr } = await logIn('root', 'wrong horse\n');
  expect(code).toBe(exitCodes.failed);
  expect(stderr).toBe('cairn: wrong name or password\n');
  expect(readFileSync(file, 'utf8')).toBe('{}\n');
  expect((await run(['login'], { input: `${password}\n` })).stderr).toContain('--user');
});

it('has the lowest precedence, and applies only to its server', async () => {
  await logIn('root');
  expect((await run(['ls', '--token', 'x'])).code).toBe(exitCodes.failed);
  expect((await run(['ls'], { env: { CAIRN_TOKEN: 'x' } })).code).toBe(exitCodes.failed);
  expect((await run(['ls', '--user', 'root'], { env: { CAIRN_PASSWORD: 'wrong horse' } })).code).toBe(exitCodes.failed);
  const sameByName = server.url.replace('127.0.0.1', 'localhost');
  expect((await run(['ls', '--server', sameByName])).stderr).toContain(` login --server ${sameByName}`);
});

it('is skipped if the home directory is missing or inaccessible', async () => {
  for (const home of ['/dev/null', join(work, 'nowhere')]) {
    const { stderr } = await run(['ls'], { env: { XDG_CONFIG_HOME: home } });
    expect(stderr).toMatch(/requires credentials/);
  }
});

it('advises a new login when the server rejects the token', async () => {
  await logIn('root');
  const [token] = await tokensOf('root');
  await run(['token', 'revoke', JSON.parse(token!).id]);
  const { code, stderr } = await run(['ls']);
  expect(code).toBe(exitCodes.failed);
  expect(stderr).toMatch(/log in again: .* login\n$/);
  expect(await run(['logout'])).toMatchObject({ code: exitCodes.ok, stderr: '' });
});

it('rejects a login file that is readable by others or malformed', async () => {
  await logIn('root');
  for (const mode of [0o640, 0o604]) {
    chmodSync(file, mode);
    const { code, stdout, stderr } = await run(['ls']);
    expect({ code, stdout }).toEqual({ code: exitCodes.failed, stdout: '' });
    expect(stderr).toContain(`chmod 600 ${file}`);
    expect((await logIn('root')).code).toBe(exitCodes.failed);
  }
  chmodSync(file, 0o600);
  expect((await run(['ls'])).code).toBe(exitCodes.ok);
  for (const text of ['', 'null', '{"a": 1}', '{"a": {"token": 1}}']) {
    writeFileSync(file, text);
    expect((await run(['ls'])).stderr).toContain(`delete it`);
  }
  rmSync(file);
});

it('deletes the login even if the server is gone, and explains how to revoke it', async () => {
  await logIn('root');
  const login = readFileSync(file, 'utf8');
  writeFileSync(file, login.replace(server.url, silentUrl));
  const { code, stderr } = await run(['logout'], { server: silentUrl });
  expect(code).toBe(exitCodes.unreachable);
  expect(stderr).toContain(` token revoke ${JSON.parse(login)[server.url].id} --user root`);
  expect(readFileSync(file, 'utf8')).toBe('{}\n');
});
