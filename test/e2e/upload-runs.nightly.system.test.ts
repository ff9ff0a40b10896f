import { createHash, randomBytes } from 'node:crypto';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { largeUploadRunsCount, uploadRunBytes } from '../../src/names/file/upload-runs.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { testDirectory } from '../support/servers/tiers.js';

const sha1 = (bytes: Uint8Array) => createHash('sha1').update(bytes).digest('hex');

it('stores a large PUT beside a large session, in runs', async ({ onTestFinished }) => {
  const cwd = await testDirectory();
  const server = await startCairnServer(['--data', join(cwd, 'data'), '--workers', '1'], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const content = () => randomBytes(largeUploadRunsCount * uploadRunBytes);
  const files = { a: content(), b: content(), c: content() };
  await writeFile(join(cwd, 'a'), files.a);
  await Promise.all([
    runCairn(['file', 'put', 'a'], { cwd, server: server.url, env: { XDG_CACHE_HOME: cwd } }),
    fetch(`${server.url}/files/b`, { method: 'PUT', body: files.b }),
    fetch(`${server.url}/files/c`, { method: 'PUT', body: files.c }),
  ]);
  for (const [name, bytes] of Object.entries(files)) {
    const response = await fetch(`${server.url}/files/${name}`);
    expect(sha1(new Uint8Array(await response.arrayBuffer()))).toBe(sha1(bytes));
  }
  // Without runs, the files fill three segments, and at most begin a fourth.
  const segments = (await readdir(join(cwd, 'data/log'))).filter((name) => name.endsWith('.log'));
  expect(segments.length).toBeGreaterThan(4);
});
