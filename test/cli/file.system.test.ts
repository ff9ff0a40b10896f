import { once } from 'node:events';
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('file');
let server: CairnServerProcess;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
});

afterAll(() => server.stop());

const cairn = (...args: string[]) => runCairn(['file', ...args], { server: server.url });
const path = (name: string) => join(directory, name);
const digestOf = (bytes: Uint8Array) => formatHash(hashBytes(bytes));

it('puts, lists, gets, describes and removes files', async () => {
  await writeFile(path('a.txt'), 'one');
  const put = await cairn('put', path('a.txt'));
  expect(put).toMatchObject({ code: 0, stderr: '' });
  expect(put.stdout).toMatch(/^f_[0-9a-f]+\ta\.txt\n$/);
  await writeFile(path('a.txt'), 'second');
  expect((await cairn('put', path('a.txt'), '--fail-if-exists')).code).not.toBe(0);
  await cairn('put', path('a.txt'));
  expect((await cairn('ls', 'a')).stdout).toMatch(/^f_[0-9a-f]+\t6\ta\.txt\n$/);
  expect((await cairn('get', 'a.txt')).stdout).toBe('second');
  await cairn('get', 'a.txt', '--file-version', '1', '--output', path('b.txt'));
  expect(await readFile(path('b.txt'), 'utf8')).toBe('one');
  expect((await cairn('versions', 'a.txt')).stdout).toMatch(/^2\t6\t\S+\n1\t3\t\S+\n$/);
  expect((await cairn('restore', 'a.txt', '1')).stdout).toBe('3\n');
  expect((await cairn('info', 'a.txt')).stdout).toMatch(/^version\t3$/m);
  expect((await cairn('rm', 'a.txt', '--yes')).code).toBe(0);
  expect((await cairn('info', 'a.txt')).code).not.toBe(0);
  expect((await cairn('put', directory)).code).not.toBe(0);
});

it('prunes old versions and frees their space', async () => {
  const contents = [1, 2, 3].map((seed) => seededRandom(seed).bytes(100_000));
  for (const content of contents) {
    await writeFile(path('old'), content);
    await cairn('put', path('old'));
  }
  expect((await cairn('prune', 'old')).code).toBe(exitCodes.usage);
  const prune = (...flags: string[]) => cairn('prune', 'old', '--keep-last', '2', ...flags);
  expect((await prune('--dry-run')).stdout).toMatch(/^old\t1\t100000\t\S+\n$/);
  expect((await prune()).stdout).toMatch(/^old\t1\t100000\t\S+\n$/);
  expect((await prune()).stdout).toBe('');
  expect((await cairn('versions', 'old')).stdout).toMatch(/^3\t.*\n2\t.*\n$/);
  const stored = async () => (await runCairn(['ls'], { server: server.url })).stdout;
  await expect.poll(stored).not.toContain(digestOf(contents[0]!));
  expect(await stored()).toContain(digestOf(contents[1]!));
});

it('rejects two files with the same name, unless paths are kept', async () => {
  for (const folder of ['summer', 'winter']) {
    await mkdir(path(folder));
    await writeFile(join(path(folder), 'page'), folder);
  }
  const put = (...flags: string[]) =>
    runCairn(['file', 'put', 'summer/page', 'winter/page', ...flags], { server: server.url, cwd: directory });
  expect(await put()).toMatchObject({ code: 2, stdout: '' });
  expect((await cairn('ls', 'page')).stdout).toBe('');
  expect(await put('--keep-paths')).toMatchObject({ code: 0 });
  expect((await cairn('get', 'summer/page')).stdout).toBe('summer');
});

it('stores standard input under a name', async () => {
  const put = (...args: string[]) => runCairn(['file', 'put', '-', ...args], { server: server.url, input: 'dumped' });
  expect(await put('--name', 'dump.sql')).toMatchObject({ code: 0, stdout: expect.stringContaining('\tdump.sql\n') });
  expect((await cairn('get', 'dump.sql')).stdout).toBe('dumped');
  expect(await put()).toMatchObject({ code: 2, stderr: expect.stringMatching(/--name.*cairn put -/) });
});

it('reports a missing version', async () => {
  await writeFile(path('once'), 'x');
  await cairn('put', path('once'));
  expect(await cairn('restore', 'once', '7')).toMatchObject({ code: 3, stderr: 'cairn: version 7 not found\n' });
});

it('quotes names with control characters', async () => {
  const name = 'odd\n\u001b[31mred';
  const files = new FileClient({ addresses: [server.url] });
  await files.upload(name, Buffer.from('x'));
  files.close();
  for (const args of [
    ['ls', 'odd'],
    ['info', name],
    ['put', path('odd'), '--name', name],
  ]) {
    await writeFile(path('odd'), 'x');
    const { code, stdout } = await cairn(...args);
    expect(code).toBe(0);
    expect(stdout).toContain(JSON.stringify(name));
    expect(stdout).not.toContain('\u001b');
  }
});

it('resumes an interrupted upload, unless the file has changed', async () => {
  const content = Buffer.alloc(1_200_000, 'cairn ');
  const files = new FileClient({ addresses: [server.url] });
  try {
    for (const isChanged of [false, true]) {
      await writeFile(path('big'), content);
      const session = await files.createUploadSession('big', content.length);
      await session.uploadChunk(content.subarray(0, 150_000));
      if (isChanged) await writeFile(path('big'), Buffer.alloc(1_200_000, 'changed'));
      expect(await cairn('put', path('big'))).toMatchObject({ code: 0 });
      const { file_id } = (await files.find('big'))!;
      expect((await files.download(file_id)).equals(await readFile(path('big')))).toBe(true);
      const left = (await files.listUploadSessions()).map(({ uploadId }) => uploadId);
      expect(left.includes(session.uploadId)).toBe(isChanged);
    }
  } finally {
    files.close();
  }
});

it('stores the initial length of a growing file, with a warning', async () => {
  const line = 'GET /page 200\n';
  await writeFile(path('log'), line.repeat(500_000));
  const growing = new AbortController();
  const grown = (async () => {
    while (!growing.signal.aborted) await appendFile(path('log'), line);
  })();
  const put = await cairn('put', path('log'));
  growing.abort();
  await grown;
  expect(put).toMatchObject({ code: exitCodes.failed, stderr: expect.stringContaining('changed while it was read') });
  const { stdout } = await cairn('get', 'log');
  expect(stdout.length).toBeGreaterThanOrEqual(line.length * 500_000);
  expect((await readFile(path('log'), 'utf8')).startsWith(stdout)).toBe(true);
});

it('downloads atomically over broken connections', async () => {
  const content = Buffer.from(seededRandom(6).bytes(3_000_000));
  const files = new FileClient({ addresses: [server.url] });
  const { file_id } = await files.upload('large', content);
  files.close();
  const target = new URL(server.url);
  const downloads: (string | undefined)[] = [];
  let leaveAfter = 1_000_000;
  const breaking = createServer((request, response) => {
    const { headers, method, url } = request;
    const isDownload = !url?.includes('/info');
    if (isDownload) downloads.push(headers.range);
    get({ host: target.hostname, port: target.port, path: url, method, headers, agent: false }, async (upstream) => {
      response.writeHead(upstream.statusCode!, upstream.headers);
      let passed = 0;
      for await (const piece of upstream as AsyncIterable<Buffer>) {
        passed += piece.length;
        // `destroy` would discard what the socket has not sent yet, which can be the whole response.
        if (isDownload && passed > leaveAfter) return void request.socket.end();
        response.write(piece);
      }
      response.end();
    });
  }).listen(0, '127.0.0.1');
  await once(breaking, 'listening');
  try {
    const through = { server: `http://127.0.0.1:${(breaking.address() as AddressInfo).port}` };
    // On a busy machine the proxy looks like a slow link, and a change to zstd would start again without a range.
    const got = await runCairn(['file', 'get', file_id, '-o', path('large'), '--compression', 'never'], through);
    expect(got).toMatchObject({ code: 0, stdout: '' });
    expect((await readFile(path('large'))).equals(content)).toBe(true);
    expect(downloads.length).toBeGreaterThan(2);
    expect(downloads.slice(1).every((range) => /^bytes=[1-9]\d*-$/.test(range ?? ''))).toBe(true);
    leaveAfter = 0;
    expect(await runCairn(['file', 'get', file_id, '-o', path('none')], through)).toMatchObject({ code: 4 });
    expect((await readdir(directory)).filter((name) => /^none|part$/.test(name))).toEqual([]);
  } finally {
    breaking.close();
  }
});
