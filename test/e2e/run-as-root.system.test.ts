// Commands that root runs on the directories of a service user.

import { execFileSync } from 'node:child_process';
import { chownSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { LevelDb } from '../../src/lib/leveldb/level-db.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';

const service = 65534;
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-root-'));
  chownSync(directory, service, service);
});

afterEach(() => rmSync(directory, { recursive: true }));

function ofOthers(below: string): string[] {
  return ['', ...readdirSync(below, { recursive: true, encoding: 'utf8' })].filter((name) => {
    const { uid, gid } = lstatSync(join(below, name));
    return uid !== service || gid !== service;
  });
}

async function run(args: readonly string[], server?: string): Promise<void> {
  const { code, stderr } = await runCairn(args, { server, input: 'correct horse battery\n' });
  expect(code, stderr).toBe(0);
  expect(ofOthers(directory), args.join(' ')).toEqual([]);
}

/** Runs `work` with the permissions of the service user. */
async function asService<T>(work: () => Promise<T>): Promise<T> {
  process.seteuid!(service);
  return work().finally(() => process.seteuid!(0));
}

describeWith('root', 'root', process.getuid?.() === 0 || undefined, () => {
  it('leaves only files of the owner, also when its server is killed', async () => {
    const [data, repository, restored] = ['data', 'backups/daily', 'restored'].map((name) => join(directory, name));
    const handOver = () => execFileSync('chown', ['-R', `${service}:${service}`, directory]);
    for (const path of [data!, restored!]) mkdirSync(path);
    handOver();
    const flags = ['--data', data!, '--workers', '1', '--audit-log', join(directory, 'audit.log')];
    const server = await startCairnServer(flags, { ownProcess: true });
    onTestFinished(async () => void (await server.stop('SIGKILL')));
    expect(ofOthers(directory)).toEqual([]);
    await runCairn(['backup', repository!], { server: server.url });
    handOver();
    const body = Buffer.from(seededRandom(1).bytes(300_000));
    expect((await fetch(`${server.url}/blobs`, { method: 'POST', body })).ok).toBe(true);
    await run(['backup', repository!], server.url);
    await server.stop('SIGKILL');
    expect(ofOthers(directory)).toEqual([]);
    await run(['user', 'add', 'ann', '--role', 'admin', '--data', data!]);
    await run(['rebuild', '--data', data!]);
    await run(['fsck', '--repair', '--data', data!]);
    await run(['restore', repository!, '--data', restored!]);
  });

  it('gives no new store, repository or audit log to the owner of the directory around it', async () => {
    const at = (name: string) => join(directory, name);
    mkdirSync(at('disk/lost+found'), { recursive: true });
    chownSync(at('disk'), service, service);
    const server = await startCairnServer(['--data', at('new/data'), '--audit-log', at('audit.log')]);
    onTestFinished(async () => void (await server.stop()));
    for (const name of ['backups/daily', 'disk', 'disk'])
      expect(await runCairn(['backup', at(name)], { server: server.url })).toMatchObject({ code: 0 });
    await server.stop();
    expect(await runCairn(['restore', at('disk'), '--data', at('restored')])).toMatchObject({ code: 0 });
    const addUser = ['user', 'add', 'ann', '--role', 'admin', '--data', at('first')];
    expect(await runCairn(addUser, { input: 'correct horse battery\n' })).toMatchObject({ code: 0 });
    const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
    expect(names.filter((name) => lstatSync(at(name)).uid !== 0)).toEqual(['disk']);
  });

  it('leaves only files of the owner on a Raft node', async () => {
    const flags = ['--data', directory, '--meta', 'raft', '--peer-listen', '127.0.0.1:0'];
    const server = await startCairnServer(flags);
    expect([await server.stop(), ofOthers(directory)]).toEqual([0, []]);
  });

  it('does not give away the target of a link', async () => {
    const target = join(directory, 'target');
    writeFileSync(target, '');
    symlinkSync(target, join(directory, 'LOCK'));
    const lock = await nodeFileSystem.lock(join(directory, 'LOCK'), '');
    if ('release' in lock) await lock.release();
    expect(lstatSync(target).uid).toBe(0);
  });

  it.each(['LOCK', 'CURRENT', ''])('gets the advice to chown meta/%s, and no space is made for it', async (name) => {
    const meta = join(directory, 'meta');
    mkdirSync(meta, { mode: 0o700 });
    chownSync(meta, service, service);
    const umask = process.umask(0o077);
    await (await LevelDb.open(meta, 'the metadata').finally(() => process.umask(umask))).close();
    chownSync(join(meta, name), 0, 0);
    let isSpaceMade = false;
    const makeSpace = async () => {
      isSpaceMade = true;
    };
    await expect(asService(() => LevelDb.open(meta, 'the metadata', { makeSpace }))).rejects.toMatchObject({
      code: 'storage',
      message: expect.stringMatching(new RegExp(`meta/${name}.*chown`)),
    });
    expect(isSpaceMade).toBe(false);
  });

  it('gets the advice to chown any other file', async () => {
    const path = join(directory, 'CAIRN');
    writeFileSync(path, '', { mode: 0o600 });
    await expect(asService(() => nodeFileSystem.open(path, 'read'))).rejects.toThrow(/CAIRN.*chown/);
  });
});
