// The commands that delete several arguments, or several versions.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startTestServer, testDirectory } from '../../support/servers/tiers.js';

const { ok, failed, notFound, usage } = exitCodes;

/** The trees `one` and `sales`, and the files `one` and `d/report`, have one version and three. */
async function setUp() {
  const [server, cwd] = [await startTestServer({ gateways: ['http'] }), await testDirectory()];
  const words: Record<string, string> = { ABSENT: `blake3:${'0'.repeat(64)}` };
  const run = (line: string, input = '') =>
    runCairn(
      line.split(' ').map((word) => words[word] ?? word),
      { server: server.url, cwd, input },
    );
  const printed = async (line: string, input?: string) => {
    const { code, stdout, stderr } = await run(line, input);
    expect(code, stderr).toBe(ok);
    return stdout;
  };
  await mkdir(join(cwd, 'folder'));
  for (const text of ['1', '2', '3']) {
    await writeFile(join(cwd, 'folder', 'rows'), text);
    await printed('sync folder --name sales');
    await server.put('/files/d/report', `report ${text}`);
  }
  await printed('trees set one sales@1');
  await server.put('/files/one', 'one');
  await server.put('/cache/ci/key', 'value');
  await printed('pin add release sales@1 sales@2');
  words.LOOSE = (await printed('put -', 'loose')).split(' ')[0]!;
  words.NEEDED = (await printed('ls sales')).split(' ')[2]!;
  const files = new FileClient({ addresses: [server.url] });
  words.UPLOAD = (await files.createUploadSession('unfinished', 100)).uploadId;
  files.close();
  const listings = ['trees', 'trees sales', 'file ls', 'file versions d/report', 'file uploads', 'pin', 'stat LOOSE'];
  const contents = () => Promise.all([...listings.map((line) => printed(line)), server.get('/cache/ci/key')]);
  return { server, run, printed, contents };
}

it('deletes nothing if the command fails', async () => {
  const { run, contents } = await setUp();
  const before = await contents();
  for (const [line, code, message] of [
    ['trees rm sales', failed, 'sales has 3 versions: pass --yes'],
    ['trees rm one sales', failed, 'rm-path'],
    ['trees rm sales 2026-01-04 --yes', notFound, 'nothing was deleted'],
    ['trees rm sales@1 sales@9', notFound, 'nothing was deleted'],
    ['trees rm one sales@2999-01-01', usage, 'by number'],
    ['trees prune sales 1 --keep-last 1', notFound, 'nothing was deleted'],
    ['file rm d/report', failed, 'd/report has 3 versions: pass --yes'],
    ['file rm d/report 1 --yes', notFound, 'nothing was deleted'],
    [`file rm one f_${'0'.repeat(32)} --yes`, notFound, 'nothing was deleted'],
    ['file prune d/report 1 --keep-last 1', notFound, 'nothing was deleted'],
    ['file prune -r d absent --keep-last 1', notFound, 'nothing was deleted'],
    ['file abort UPLOAD u_absent', notFound, 'nothing was deleted'],
    ['pin rm release sales@1 sales@3', notFound, 'nothing was deleted'],
    ['cache rm http/ci key absent', notFound, 'nothing was deleted'],
    ['rm LOOSE ABSENT', notFound, 'nothing was deleted'],
    ['rm LOOSE 00000000', notFound, 'nothing was deleted'],
    ['rm LOOSE NEEDED', failed, 'nothing was deleted'],
    ['meta del  --prefix', failed, 'confirm with --yes'],
  ] as const)
    expect.soft(await run(line), line).toMatchObject({ code, stdout: '', stderr: expect.stringContaining(message) });
  expect(await contents()).toEqual(before);
});

it('needs --yes only for a name with several versions, and takes arguments that overlap', async () => {
  const { server, run, printed } = await setUp();
  for (const line of [
    'trees rm sales@2',
    'trees rm one one',
    'pin rm release sales@1 sales@1',
    'trees prune sales sales --keep-last 2',
    'trees rm sales sales@3 --yes',
    'file rm one one',
    'file prune -r d / --keep-last 2',
    'file rm d/report --yes',
    'file abort UPLOAD UPLOAD',
    'cache rm http/ci key key',
    'rm LOOSE LOOSE',
  ])
    await printed(line);
  for (const line of ['trees', 'file ls', 'file uploads']) expect(await printed(line)).toBe('');
  expect([await server.get('/cache/ci/key'), (await run('stat LOOSE')).code]).toEqual([404, notFound]);
});

it('names what it has deleted if the server then refuses an argument', async () => {
  const { server, printed } = await setUp();
  await server.put('/files/d/note', 'note');
  const env = { CAIRN_PASSWORD: 'correct horse' };
  const input = `${env.CAIRN_PASSWORD}\n`;
  await printed('user add root --role admin', input);
  for (const line of ['user add ann --role writer', 'namespace set d --write-once'])
    await runCairn(`${line} --user root`.split(' '), { server: server.url, env, input });
  const { code, stderr } = await runCairn('file rm one d/note --user ann'.split(' '), { server: server.url, env });
  expect([code, stderr]).toEqual([failed, expect.stringContaining('has taken effect only for "one"')]);
});
