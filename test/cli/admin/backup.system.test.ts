// Backups taken under concurrent writes, and restores of everything or of single names.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { BackupSnapshot } from '../../../src/backup/snapshot.js';
import { formatHash } from '../../../src/base/digest.js';
import { withRepository } from '../../../src/cli/admin/backup.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { connect } from '../../../src/client/connect.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { keepBusy } from '../../support/protocols/busy-client.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const password = 'correct horse';
const env = { CAIRN_PASSWORD: password };
const work = suiteDirectory('backup');
const [data, place, film, docs] = ['data', 'place', 'film', 'docs'].map((name) => join(work, name)) as [
  string,
  ...string[],
];
/** A cache key of a build tool. */
const cached = '/cache/builds/key';
const headers = { authorization: `Basic ${btoa(`root:${password}`)}` };
let server: CairnServerProcess;

const runAt = (url: string, args: readonly string[]) => runCairn([...args, '--user', 'root'], { server: url, env });
const run = (...args: string[]) => runAt(server.url, args);
const printed = async (...args: string[]) => {
  const { code, stdout, stderr } = await run(...args);
  expect({ code, stderr }).toMatchObject({ code: exitCodes.ok });
  return stdout.trimEnd();
};

beforeAll(async () => {
  for (const account of ['root --role admin', 'ann --role writer'])
    await runCairn(['user', 'add', ...account.split(' '), '--data', data], { input: `${password}\n` });
  server = await startCairnServer(['--data', data, '--gateway', 'http']);
  const random = seededRandom(1);
  mkdirSync(docs!);
  writeFileSync(join(docs!, 'a.txt'), 'a page');
  for (let version = 0; version < 2; version++) {
    writeFileSync(film!, random.bytes(2 << 20));
    await printed('file', 'put', film!);
  }
  await printed('put', film!);
  expect((await fetch(`${server.url}${cached}`, { method: 'PUT', body: 'built', headers })).ok).toBe(true);
  const tree = await printed('sync', docs!, '--name', 'docs', '--exclude', '.env');
  await printed('pin', 'add', 'release', tree.split('\n').at(-1)!);
});
afterAll(() => server.stop());

const digestOf = async (path: string) => (await runCairn(['hash', path])).stdout.split(' ')[0]!;

it('records the fingerprints that the server computes, also of accounts and cache keys', async () => {
  const repository = join(work, 'unchanged');
  for (let night = 0; night < 2; night++) await printed('backup', repository, '--keep-last', '1');
  await printed('backup', repository, '--check');
  const client = connect(server.url, { user: 'root', password });
  const computed: string[] = [];
  for await (const fingerprint of (await client.retention()).fingerprints()) computed.push(fingerprint);
  client.close();
  const { about } = await withRepository({ log: () => {} }, repository, false, async (opened) =>
    BackupSnapshot.open(opened.store, await opened.find()),
  );
  expect(about?.fingerprints).toEqual(computed);
});

it('restores everything into an empty data directory', async () => {
  const rest = keepBusy({ addresses: [server.url], user: 'root', password });
  expect(await printed('backup', place!)).toMatch(/^1\t\S+Z\t\d+\t\S+$/);
  expect(await printed('backup', place!, '--keep-last', '1')).toMatch(/^2\t/);
  await rest();
  expect(await printed('backup', place!, '--list')).toMatch(/^2\t[^\n]*$/);
  expect((await runCairn(['fsck', '--data', place!])).stdout).toContain('all is well');

  const fresh = join(work, 'fresh');
  // A newly installed server is often started once before the restore.
  await (await startCairnServer(['--data', fresh])).stop();
  expect(await runCairn(['restore', place!, '--data', fresh])).toMatchObject({
    code: exitCodes.ok,
    stdout: expect.stringContaining('ann, root'),
    stderr: '',
  });
  const second = await startCairnServer(['--data', fresh, '--gateway', 'http']);
  expect(await (await fetch(`${second.url}${cached}`, { headers })).text()).toBe('built');
  const queries = [
    ['file', 'versions', 'film'],
    ['trees', 'docs', '--json'],
    ['cat', 'docs', 'a.txt'],
    ['pin'],
    ['user', 'list'],
    ['stat', await digestOf(film!)],
  ];
  for (const query of queries) {
    const result = (await runAt(second.url, query)).stdout.trimEnd();
    expect(result, query.join(' ')).toBe(await printed(...query));
  }
  const files = new FileClient({ addresses: [second.url], user: 'root', password });
  // Data written just before the backup is complete, too.
  for (const { file_id, file_size } of (await files.list()).files)
    expect(await files.download(file_id)).toHaveLength(file_size);
  files.close();
  expect((await runAt(second.url, ['restore', place!])).stderr).toBe('');
  expect(await runAt(second.url, ['gc'])).toMatchObject({ code: exitCodes.ok });
  await second.stop();
  expect((await runCairn(['fsck', '--data', fresh])).stdout).toContain('all is well');
});

it('restores single names into a running server', async () => {
  const tree = await printed('trees', 'docs');
  const pin = await printed('pin');
  await printed('file', 'rm', 'film', '--yes');
  await printed('trees', 'rm', 'docs');
  await printed('pin', 'rm', 'release');
  await printed('gc');
  expect(pin).toContain('release');
  expect(await printed('restore', place!, 'docs', 'film')).toBe('tree\tdocs\t2\nfile\tfilm\t1');
  expect((await printed('trees', 'docs')).split('\t').at(-1)).toBe(tree.split('\t').at(-1));
  expect(JSON.parse(await printed('trees', 'docs', '--json')).omissions.patterns).toEqual(['.env']);
  const output = join(work, 'film-again');
  await printed('file', 'get', 'film', '-o', output);
  expect(await digestOf(output)).toBe(await digestOf(film!));
  expect(await printed('restore', place!, 'film@1')).toBe('file\tfilm\t2');
  await printed('file', 'get', 'film', '-o', output);
  expect(await digestOf(output)).not.toBe(await digestOf(film!));
  expect((await run('restore', place!, 'unknown')).code).toBe(exitCodes.notFound);
});

it('allows only admins to pause garbage collection', async () => {
  const client = connect(server.url, { user: 'ann', password });
  const retention = await client.retention();
  (await retention.holdParts())();
  await expect(retention.holdParts({ all: true })).rejects.toMatchObject({ code: 'permission_denied' });
  client.close();
});

it('rejects invalid repositories, and servers that have other names', async () => {
  expect((await run('restore', join(work, 'nothing'))).code).toBe(exitCodes.notFound);
  expect((await run('backup', docs!)).stderr).toContain('is not a Cairn store');
  await printed('file', 'put', join(docs!, 'a.txt'));
  expect((await run('restore', place!)).stderr).toContain('has other names');
});

it('has another change token after each change of a blob or a cache key', async () => {
  const own = await startCairnServer(['--data', join(work, 'tokens'), '--gateway', 'http']);
  onTestFinished(async () => void (await own.stop()));
  const client = connect(own.url);
  const retention = await client.retention();
  const tokens = [await retention.changeToken()];
  const { digest } = await client.put(Buffer.from('blob'));
  tokens.push(await retention.changeToken());
  await fetch(`${own.url}/blobs/${formatHash(digest.hash)}`, { method: 'DELETE' });
  tokens.push(await retention.changeToken());
  for (const body of ['first', 'second', 'first']) {
    await fetch(`${own.url}${cached}`, { method: 'PUT', body });
    tokens.push(await retention.changeToken());
  }
  client.close();
  expect(new Set(tokens).size).toBe(tokens.length);
});
