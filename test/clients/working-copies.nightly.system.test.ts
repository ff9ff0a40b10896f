// One directory passes between the command, Go and Python, which read and write the same record.

import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type CairnClient, connect, digestBlob } from '../../src/client/client.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { filesOfTree } from '../support/content/ignore-cases.js';
import { snapshot } from '../support/disk/file-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { installed, pythonCommand } from './toolchains.js';
import { sdkClients } from './transfer-clients.js';

/** The tree is `NAME` or `NAME#FOLDER`. */
type Run = (action: 'sync' | 'checkout', tree: string, directory: string) => Promise<unknown>;

const work = suiteDirectory('working-copies');
let server: CairnServerProcess;
let client: CairnClient;

const command: Run = async (action, tree, directory) => {
  const [name, folder] = tree.split('#') as [string, string?];
  const args = action === 'sync' ? [directory, '--name', name] : [name, directory];
  if (folder !== undefined) args.push(action === 'sync' ? '--into' : '--path', folder);
  const env = { XDG_CACHE_HOME: join(work, 'cache') };
  const { code, stderr } = await runCairn([action, ...args], { server: server.url, env });
  if (code !== 0) throw new Error(stderr);
};

const publish = async (name: string, files: Record<string, string>) =>
  client.sync(await jobWith(files), { name, replace: true, cache: false });

const pathsIn = async (directory: string) => Object.keys(await snapshot(directory));

const baseOf = (directory: string) =>
  readFileSync(join(directory, '.cairn/base'), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));

describeWith('a working copy', `go and ${pythonCommand}`, installed('go') && installed(pythonCommand), () => {
  const clients: Record<string, Run> = { command };

  beforeAll(async () => {
    server = await startCairnServer(['--data', join(work, 'data'), '--durability', 'memory']);
    client = connect(server.url);
    for (const { client: language, prepare } of sdkClients) {
      const transfer = await prepare();
      clients[language] = (...step) => transfer(server.url, step);
    }
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  it.each([
    ['command', 'Go', 'Python'],
    ['Go', 'Python', 'command'],
    ['Python', 'command', 'Go'],
  ])('passes from %s to %s and %s', async (...order) => {
    const [first, second, third] = order.map((each) => clients[each]) as [Run, Run, Run];
    const [name, copy] = [order.join('-'), await jobWith({})];
    await publish(name, { a: '1', 'd/b': '1', 'e/gone': '1' });
    await first('checkout', name, copy);
    writeFileSync(join(copy, 'd/b'), '2');
    await second('sync', `${name}#d`, join(copy, 'd'));
    writeFileSync(join(copy, 'a'), '2');
    await third('sync', name, copy);

    await publish(name, { a: '3', 'd/b': '3', 'd/c': '3' });
    await first('checkout', `${name}#d`, join(copy, 'd'));
    await expect(second('sync', name, copy)).rejects.toThrow('that this directory lacks');
    await third('checkout', name, copy);
    expect(await pathsIn(copy)).toEqual(['a', 'd/b', 'd/c']);
    rmSync(join(copy, 'd/c'));
    await first('sync', name, copy);
    expect(await filesOfTree(client, name)).toEqual(['a', 'd/b']);
  });

  it.each(['Go', 'Python'])('stays true when %s syncs, fetches again or copies a subfolder', async (language) => {
    const [run, name, copy] = [clients[language]!, `subfolder ${language}`, await jobWith({})];
    const day = join(copy, 'day');
    await publish(name, { 'day/a': '1', other: '1' });
    await run('checkout', name, copy);
    await publish(name, { 'day/a': '1', other: '2' });
    await run('sync', `${name}#day`, day);
    await expect(run('sync', name, copy)).rejects.toThrow('that this directory lacks');
    rmSync(day, { recursive: true });
    await run('checkout', `${name}#day`, day);
    await run('sync', `${name} copy`, day);
    expect(existsSync(join(day, '.cairn'))).toBe(false);
  });

  it.each(['Go', 'Python'])('keeps the only copy of a deleted name in %s', async (language) => {
    const [run, name, copy] = [clients[language]!, `deleted ${language}`, await jobWith({ only: '1' })];
    await run('sync', name, copy);
    await (await client.namedTrees()).delete(name);
    await publish(name, { other: '1' });
    await run('checkout', name, copy);
    expect(await pathsIn(copy)).toEqual(['only', 'other']);
  });

  it('has the same base after each client, also of another name and of a failed checkout', async () => {
    const source = await jobWith({ 'd/"é<\n': '', 'd-': 'lost', '😀': '1', '\uffff': '1' });
    writeFileSync(join(source, 'run'), '', { mode: 0o555 });
    symlinkSync('run', join(source, 'link'));
    mkdirSync(join(source, 'empty'));
    await client.sync(source, { name: 'rich', times: true, cache: false });
    await publish('other', { 'd-': 'other', o: '1' });
    await publish('broken', { 'd-': 'soon lost', new: 'soon lost' });
    await client.delete([digestBlob(Buffer.from('soon lost')).hash], { force: true });
    const bases: unknown[] = [];
    for (const run of Object.values(clients)) {
      const copy = await jobWith({});
      const seen: unknown[] = [];
      for (const name of ['rich', 'other', 'broken']) {
        seen.push((await run('checkout', name, copy).then(Boolean, () => 'failed')) === 'failed', baseOf(copy));
      }
      bases.push(seen);
    }
    expect(bases).toEqual([bases[0], bases[0], bases[0]]);
    expect(bases[0]).toContain(true);
  });

  it.each(['Go', 'Python'])(
    'keeps its ignore files for a subfolder that %s syncs to another name',
    async (language) => {
      const copy = await jobWith({ '.cairnignore': '.env', 'd/a': '', 'd/.env': '' });
      await command('sync', `outer ${language}`, copy);
      for (const run of [clients[language]!, clients[language]!, command]) {
        await run('sync', `inner ${language}`, join(copy, 'd'));
        expect(await filesOfTree(client, `inner ${language}`)).toEqual(['a']);
      }
      expect(existsSync(join(copy, 'd/.cairn/nested'))).toBe(true);
      expect(readFileSync(join(copy, 'd/.cairn/.gitignore'), 'utf8')).toBe('*\n');
    },
  );
});
