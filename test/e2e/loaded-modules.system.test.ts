// Counts what the installed command loads, which is most of the time of a short run. V8's coverage lists every script.

import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';
import { startTestServer, testDirectory } from '../support/servers/tiers.js';

async function setUp() {
  const [server, directory] = [await startTestServer({}), await testDirectory()];
  async function run(...args: string[]) {
    const coverage = await testDirectory();
    const env = { ...process.env, CAIRN_SERVER: server.url, XDG_CACHE_HOME: coverage, NODE_V8_COVERAGE: coverage };
    const command = [join(projectRoot, 'bin/cairn'), ...args];
    const { stdout } = await promisify(execFile)(process.execPath, command, { env, cwd: directory });
    const urls: string[] = [];
    for (const name of (await readdir(coverage)).filter((name) => name.endsWith('.json'))) {
      const { result } = JSON.parse(await readFile(join(coverage, name), 'utf8')) as { result: { url: string }[] };
      urls.push(...result.map(({ url }) => url));
    }
    return { stdout, urls };
  }
  return { directory, run };
}

const slowToLoad = /undici|^node:child_process|piscina/;

it('loads few files for a small get', async () => {
  const { directory, run } = await setUp();
  await writeFile(join(directory, 'small'), 'hello');
  const { stdout, urls } = await run('get', (await run('put', 'small')).stdout.split(' ')[0]!);
  expect(stdout).toBe('hello');
  const files = urls.filter((url) => url.includes('/dist/bundle/'));
  const texts = await Promise.all(files.map((url) => readFile(fileURLToPath(url), 'latin1')));
  // A long line is embedded data, which V8 only scans.
  const code = texts.flatMap((text) => text.split('\n')).filter((line) => line.length < 20_000);
  expect(files.length).toBeGreaterThan(0);
  expect(files.length).toBeLessThanOrEqual(25);
  expect(code.join('\n').length).toBeLessThan(420_000);
  expect(urls.filter((url) => slowToLoad.test(url) || url === 'node:worker_threads')).toEqual([]);
});

it('moves one large file without a thread or `fetch`', async () => {
  const { directory, run } = await setUp();
  await mkdir(join(directory, 'site'));
  await writeFile(join(directory, 'site/large'), Buffer.alloc(3_000_000));
  for (const args of [
    ['sync', 'site', '--name', 'site'],
    ['checkout', 'site', 'copy'],
    ['put', 'site/large'],
  ]) {
    expect([args, (await run(...args)).urls.filter((url) => slowToLoad.test(url))]).toEqual([args, []]);
  }
});

it("gives an application's bundler no path from the client to the command or the server", async () => {
  const chunks = new Set(['client.js']);
  for (const chunk of chunks) {
    const text = await readFile(join(projectRoot, 'dist/bundle', chunk), 'latin1');
    for (const [, imported] of text.matchAll(/(?:from |import |import\()"\.\/([^"]+\.js)"/g)) chunks.add(imported!);
  }
  const names = [...chunks];
  expect(names).toContainEqual(expect.stringMatching(/^sync-/));
  expect(names.filter((name) => /^(program|server)-/.test(name))).toEqual([]);
});
