// An interrupted or killed checkout leaves no partial file under a real name, and a rerun completes it.

import { chmod, mkdir, mkdtemp, readdir, stat, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { isTemporaryName } from '../../../src/client/local/temporary-name.js';
import { snapshot } from '../../support/disk/file-tree.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import {
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const fileCount = 1000;
/** Three of these fit into the second attempt's byte budget, so that it also writes small files. */
const largeBytes = 1_100_000;

const directory = suiteDirectory('interrupt');
let server: CairnServerProcess;
let source: string;
let tree: string;
let totalBytes = 0;
let want: Record<string, string>;

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(directory, 'cache'));
  // Concurrent transfers could use up a proxy's byte budget before any of them is complete.
  const flags = ['--durability', 'memory', '--recommended-concurrency', '1'];
  server = await startCairnServer(['--data', join(directory, 'data'), ...flags]);
  source = join(directory, 'source');
  for (let i = 0; i < fileCount; i++) {
    const folder = join(source, `d${i % 20}`, `e${i % 7}`);
    await mkdir(folder, { recursive: true });
    const size = i % 333 === 332 ? largeBytes : random.below(12_000);
    totalBytes += size;
    await writeFile(join(folder, `f${i}`), random.bytes(size));
    await chmod(join(folder, `f${i}`), random.pick([0o644, 0o755, 0o444, 0o555]));
    if (i % 30 === 0) await symlink(`f${i}`, join(folder, `l${i}`));
  }
  await mkdir(join(source, 'empty/er'), { recursive: true });
  want = await snapshot(source);
  const { code, stdout, stderr } = await runCairn(['sync', source, '--json'], { server: server.url });
  expect(code, stderr).toBe(exitCodes.ok);
  tree = JSON.parse(stdout.trim().split('\n').at(-1)!).tree;
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await server.stop();
});

const into = async () => join(await mkdtemp(join(directory, 'work-')), 'out');

async function filesOf(out: string): Promise<string[]> {
  const entries = await readdir(out, { recursive: true, withFileTypes: true }).catch(() => []);
  return entries.filter((entry) => entry.isFile()).map((entry) => entry.name);
}

/** A temporary file may stay only if it has a part of a large file. */
async function expectOnlyResumable(out: string): Promise<void> {
  const left = (await readdir(out, { recursive: true })).filter((path) => isTemporaryName(basename(path)));
  for (const path of left) expect((await stat(join(out, path))).size, path).toBeGreaterThan(12_000);
}

/** Polls until the checkout has made progress. Polls slowly, because a scan costs as much as the writes. */
async function writesMore(out: string, before: number): Promise<void> {
  await expect.poll(async () => (await filesOf(out)).length, { interval: 200 }).toBeGreaterThan(before + 20);
}

describe('an interrupted checkout', () => {
  it.each([
    { signal: 'SIGINT', code: exitCodes.interrupted },
    { signal: 'SIGTERM', code: exitCodes.terminated },
    { signal: 'SIGKILL', code: undefined },
  ] as const)(
    'leaves only complete files after $signal, and is completed by the next run',
    async ({ signal, code }) => {
      const out = await into();
      for (const share of [0.3, 0.6]) {
        const proxy = await startCuttingProxy(server.url);
        // The proxy passes some data and then stalls, so the checkout is certain to be in progress.
        proxy.bytesUntilStall = totalBytes * share;
        const before = (await filesOf(out)).length;
        const child = spawnCairn(['checkout', tree, out], { server: proxy.url });
        const ended = finished(child);
        await writesMore(out, before);
        child.kill(signal);
        expect((await ended).code).toBe(code);
        await proxy.close();
        if (signal !== 'SIGKILL') await expectOnlyResumable(out);
        const found = await snapshot(out);
        const wrong = Object.keys(found).filter((path) => {
          return !isTemporaryName(path.split('/').at(-1)!) && found[path] !== 'directory' && found[path] !== want[path];
        });
        expect(wrong).toEqual([]);
        expect(Object.keys(found).length).toBeLessThan(Object.keys(want).length);
      }
      const again = await runCairn(['checkout', tree, out, '--json'], { server: server.url });
      expect(again).toMatchObject({ code: exitCodes.ok, stderr: '' });
      const { unchanged, extra } = JSON.parse(again.stdout);
      expect(unchanged).toBeGreaterThan(20);
      expect(extra).toBe(0);
      expect(await snapshot(out)).toEqual(want);
    },
  );

  it('reports a lost connection', async () => {
    const out = await into();
    const proxy = await startCuttingProxy(server.url);
    proxy.bytesUntilStall = totalBytes * 0.3;
    const ended = runCairn(['checkout', tree, out], { server: proxy.url });
    await writesMore(out, 0);
    proxy.refuses = true;
    proxy.cutAll();
    expect((await ended).code).toBe(exitCodes.unreachable);
    await proxy.close();
    await expectOnlyResumable(out);
    expect((await runCairn(['checkout', tree, out], { server: server.url })).code).toBe(exitCodes.ok);
    expect(await snapshot(out)).toEqual(want);
  });
});
