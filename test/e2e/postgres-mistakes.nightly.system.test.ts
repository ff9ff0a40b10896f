// Real servers on PostgreSQL, through a switch of engines and an operator's mistakes.

import { execFileSync } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { readReachedRevision } from '../../src/store/trust/metadata-progress.js';
import { type Postgres, postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

async function start(...flags: string[]) {
  const server = await startCairnServer(flags, { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const cairn = async (...args: string[]) => {
    const { code, stdout, stderr } = await runCairn(args, { server: server.url, input: `${args.at(-1)}` });
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  /** The file's content is its name. */
  const put = (name: string) => cairn('file', 'put', '-', '--name', name);
  return { cairn, put, url: server.url, stop: (signal?: NodeJS.Signals) => server.stop(signal) };
}

const anyWrite = { success: [{ kind: 'put', key: Buffer.from('a'), value: Buffer.from('a') }] } as const;

describeWith('with a real PostgreSQL', 'postgres', postgresPrograms, (programs) => {
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await startPostgres(programs);
  });
  afterAll(() => postgres.stop());
  const inSchema = (schema: string) => ['--meta=postgres', `--postgres=${postgres.url}`, `--postgres-schema=${schema}`];

  it('keeps its blobs and takes writes after each switch of engines', async () => {
    const directory = await testDirectory();
    const [data, exported] = [join(directory, 'data'), join(directory, 'export')];
    let server = await start('--data', data);
    await server.put('first');
    for (const [index, engine] of [inSchema('one'), inSchema('two'), []].entries()) {
      await writeFile(exported, await server.cairn('meta', 'export'));
      await server.stop();
      await rm(join(data, 'meta'), { recursive: true, force: true });
      server = await start('--data', data, ...engine);
      await server.cairn('meta', 'import', exported);
      await server.stop();
      server = await start('--data', data, ...engine);
      await server.cairn('gc', '--trust-metadata');
      await server.put(`after ${index}`);
      expect(await server.cairn('meta', 'export')).not.toContain('lost store');
      expect(await server.cairn('file', 'get', 'first')).toBe('first');
    }
  });

  it('suspends GC on all nodes after a restore, also on those that had no writes or are new', async () => {
    const directory = await testDirectory();
    const node = (name: string) => start('--data', join(directory, name), '--node-id', name, ...inSchema('restored'));
    const idle = await node('idle');
    const input = execFileSync(join(programs, 'pg_dump'), ['--schema=restored', '--clean', postgres.url]);
    const writer = await postgres.open({ schema: 'restored' });
    const { revision } = await writer.txn(anyWrite);
    await writer.close();
    await expect.poll(() => readReachedRevision(join(directory, 'idle'))).toBeGreaterThanOrEqual(revision);
    await idle.stop('SIGKILL');
    execFileSync(join(programs, 'psql'), ['--quiet', postgres.url], { input });

    const [restarted, added] = [await node('idle'), await node('added')];
    const gc = (server: string, ...flags: string[]) => runCairn(['gc', ...flags], { server });
    for (const { url } of [restarted, added]) expect((await gc(url)).stderr).toContain('--trust-metadata');
    await expect.poll(async () => (await gc(restarted.url, '--trust-metadata')).code).toBe(0);
    await expect.poll(async () => (await gc(added.url)).code).toBe(0);
  });

  it('keeps a new node from collecting the blobs of one that was given the wrong schema', async () => {
    const old = ['--data', await testDirectory(), '--node-id', 'old'];
    const first = await start(...old, ...inSchema('intended'));
    await first.put('kept');
    await first.stop();
    const added = await start('--data', await testDirectory(), ...inSchema('misspelled'));
    await start(...old, ...inSchema('misspelled'));
    expect((await runCairn(['gc'], { server: added.url })).stderr).toContain('--trust-metadata');
  });

  it('notices a restore although other writes have overtaken the lost revisions', async () => {
    const data = await testDirectory();
    const node = () => start('--data', data, ...inSchema('overtaken'));
    await (await node()).stop();
    const input = execFileSync(join(programs, 'pg_dump'), ['--schema=overtaken', '--clean', postgres.url]);
    const before = await node();
    await before.put('newer');
    await before.cairn('gc');
    await before.stop('SIGKILL');
    execFileSync(join(programs, 'psql'), ['--quiet', postgres.url], { input });
    const writer = await postgres.open({ schema: 'overtaken' });
    while ((await writer.txn(anyWrite)).revision <= readReachedRevision(data)! + 100);
    expect((await runCairn(['gc'], { server: (await node()).url })).stderr).toContain('--trust-metadata');
  });

  it('refuses the id of a running node, which keeps taking writes', async () => {
    const first = await start('--data', await testDirectory(), ...inSchema('twice'));
    await first.put('before');
    await expect(start('--data', await testDirectory(), ...inSchema('twice'))).rejects.toThrow('another --node-id');
    await first.put('after');
  });

  it('keeps the password out of a usage error', async () => {
    const { stderr } = await runCairn(['serve', '--meta', 'postgres://ann:se@cret@127.0.0.1/cairn']);
    expect(stderr).toContain('postgres://ann:***@127.0.0.1/cairn');
  });
});
