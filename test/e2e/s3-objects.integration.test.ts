// The headers and folder markers that S3 has written, as the other protocols and the command show them.

import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startTeams, type Teams } from '../support/access/teams.js';
import { runCairn } from '../support/processes/cairn-process.js';
import type { S3Writer } from '../support/protocols/s3-writer.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('s3-objects-elsewhere');
let teams: Teams;
let s3: S3Writer;
const cairn = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });
const script = 'console.log(1);';
const headers = { 'content-encoding': 'gzip', 'content-type': 'text/javascript', 'x-amz-meta-owner': 'web' };

beforeAll(async () => {
  teams = await startTeams(directory, { s3Writes: true });
  s3 = teams.root.s3Writer;
  await s3.put('app.js', gzipSync(script), headers);
});
afterAll(() => teams.close());

it('keeps the headers and the ETag in a copy', async () => {
  expect(await cairn('file', 'cp', 'app.js', 'copy.js')).toMatchObject({ code: 0 });
  expect((await s3.get('copy.js')).headers).toMatchObject({ ...headers, etag: (await s3.get('app.js')).headers.etag });
  expect((await cairn('file', 'info', 'copy.js')).stdout).toContain('x-amz-meta-owner\tweb\n');
  const stored = { file_name: 'bad', manifest: (await (await teams.root.client.files()).info('app.js')).manifest };
  expect(await teams.root.status('POST /api/v1/files/stored', { ...stored, s3_headers: { 'set-cookie': 'a' } })).toBe(
    400,
  );
});

it('sends a stored encoding with the stored type and through links, and gives the libraries the stored bytes', async () => {
  const access = await teams.root.client.access();
  const links = await Promise.all(
    [{}, { inline: true }].map((terms) => access.createLink({ file: 'app.js', ...terms })),
  );
  for (const url of ['/files/app.js?disposition=inline', ...links.map((link) => link.url)]) {
    const response = await fetch(new URL(url, teams.url), { headers: { authorization: `Bearer ${teams.root.token}` } });
    expect([url, await response.text()]).toEqual([url, script]);
  }
  expect(Buffer.from(await (await teams.root.client.files()).download('app.js'))).toEqual(gzipSync(script));
});

it('shows a marker only as its folder', async () => {
  for (const key of ['dir/', 'dir/a', 'dir/empty/']) await s3.put(key, '');
  expect((await cairn('file', 'ls', 'dir/')).stdout).toMatch(/^\S+\t0\tdir\/a\n$/);
  expect((await cairn('file', 'rm', '-r', 'dir')).stderr).toContain('delete 1 file ');
  expect(await cairn('file', 'get', 'dir/')).toMatchObject({ code: 2, stderr: expect.stringContaining('is a folder') });
  expect([...`${await teams.root.get('/files/dir/')}`.matchAll(/<a href="(.*?)"/g)].map(([, href]) => href)).toEqual([
    '../',
    'empty/',
    'a',
  ]);
  expect(await cairn('file', 'rm', '-r', 'dir', '--yes')).toMatchObject({ code: 0 });
  expect((await s3.client.send('files', { query: { prefix: 'dir/' } })).text).not.toContain('<Key>');
});

it('merges folders that both have markers, and moves such a folder to the top', async () => {
  for (const key of ['one/', 'one/a', 'one/own/', 'one/sub/', 'two/', 'two/b', 'two/sub/']) await s3.put(key, '');
  const keys = async () =>
    [...(await s3.client.send('files')).text.matchAll(/<Key>(.*?)</g)]
      .map(([, key]) => key)
      .filter((key) => !key!.endsWith('.js'));
  expect(await cairn('file', 'mv', 'one/', 'two/')).toMatchObject({ code: 0, stdout: 'moved 1 file\n' });
  expect(await keys()).toEqual(['two/', 'two/a', 'two/b', 'two/own/', 'two/sub/']);
  expect(await cairn('file', 'mv', 'two/', '/')).toMatchObject({ code: 0, stdout: 'moved 2 files\n' });
  expect(await keys()).toEqual(['a', 'b', 'own/', 'sub/']);
});
