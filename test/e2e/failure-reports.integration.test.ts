// What the command, the library and HTTP report for lost content, and the advice that depends on the kind of failure.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, FileClient } from '../../src/client/client.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const lost = { code: 'corrupt', reason: 'content_lost' };
const cwd = suiteDirectory('failures');
let server: CairnServerProcess;
let client: ReturnType<typeof connect>;
let files: FileClient;

const run = (line: string) => runCairn(line.split(' '), { server: server.url, cwd });

beforeAll(async () => {
  server = await startCairnServer(['--data', join(cwd, 'data')]);
  client = connect(server.url);
  files = new FileClient({ addresses: [server.url] });
  for (const name of ['whole', 'holed', 'rootless']) {
    await mkdir(join(cwd, name));
    await writeFile(join(cwd, name, 'a'), name);
    await run(`sync ${name} --name ${name}`);
  }
  for (const name of ['folder/a', 'holed']) await run(`file put holed/a --name ${name}`);
  await client.delete([hashBytes(Buffer.from('holed')), (await client.tree('rootless')).hash], { force: true });
});

afterAll(async () => {
  client.close();
  files.close();
  await server.stop();
});

it.each([
  'cat holed a',
  'checkout holed out',
  'file get holed -o copy',
  'cat rootless a',
  'ls rootless',
  'checkout rootless out',
  'verify rootless whole',
  'diff whole rootless',
  'trees open rootless new',
])('`cairn %s` reports lost content', async (line) => {
  expect((await run(`${line} --json`)).stderr).toContain('"reason":"content_lost"');
});

it('the library reports lost content', async () => {
  await expect(client.tree('rootless')).rejects.toMatchObject(lost);
  await expect((await client.tree('holed')).read('a').next()).rejects.toMatchObject(lost);
  const { manifest } = await files.infoByName('holed');
  await expect(client.getFile(manifest!).next()).rejects.toMatchObject(lost);
});

it.each(['/trees/@rootless/a', '/trees/@rootless.tar', '/files/holed'])('GET %s reports lost content', async (path) => {
  const { status, headers } = await fetch(server.url + path);
  expect([status, headers.get('cairn-error-reason')]).toEqual([500, 'content_lost']);
});

it.each([
  ['get whole', 'checkout whole DIRECTORY'],
  [`stat ${'0'.repeat(64)} whole`, 'trees ls whole'],
  ['file rm whole other', 'trees rm whole'],
  ['trees rm folder/a other', 'file rm folder/a'],
  ['trees open whole folder', 'use --overwrite'],
])('`cairn %s` suggests %s', async (line, advice) => {
  expect((await run(line)).stderr).toContain(advice);
});

it('suggests no other command for a path that the tree lacks', async () => {
  expect((await run('cat holed holed.txt')).stderr).not.toContain('hint');
});
