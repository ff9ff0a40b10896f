// Moves each top-level entry of a real data directory aside, and each group that a shell pattern matches, while its server runs and
// while it is stopped. The server reports its status before any read or scrub, gets old and new uploads, and collects.
//   - What it acknowledges ten seconds after the harm is never lost.
//   - Healthy means readable.
//   - Nothing intact is destroyed: all data reads back once the entries are put back. Only a cache may have forgotten a value
//     whose file it missed, and only if no name references it.

import { statSync } from 'node:fs';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { unlistedEntries } from '../support/disk/data-entries.js';
import { freePorts } from '../support/network/free-ports.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { itRandom } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';
import { copy, groupsOf, moveAside, putBack } from './entries.js';
import { awaitFileCheck, blobOf, hasNoticedFiles, type Upload, unreadable, upload, uploadsOf } from './uploads.js';

// The cases mostly wait.
vi.setConfig({ maxConcurrency: 12 });
const root = await mkdtemp(join(tmpdir(), 'cairn-every-entry-'));
afterAll(() => {
  vi.resetConfig();
  return rm(root, { recursive: true });
});

const random = seededRandom(1);
/** Uploaded again after the harm. Its last blob is stored as chunks. */
const repeated = [...uploadsOf(random, 'repeated'), blobOf(compressibleBytes(random, 2_200_000))];
const stored = [...uploadsOf(random, 'once'), ...repeated];
const [whileRunning, afterRestart] = [uploadsOf(random, 'running'), uploadsOf(random, 'restarted')];

const flagsOf = {
  store: async () => [],
  cache: async () => ['--max-size', '1GiB'],
  node: async () => ['--meta', 'raft', '--peer-listen', `127.0.0.1:${(await freePorts(1))[0]}`],
} satisfies Record<string, () => Promise<string[]>>;
type Kind = keyof typeof flagsOf;

const cairn = (server: string, ...args: string[]) => runCairn(args, { server });
const start = async (kind: Kind, data: string) =>
  startCairnServer(['--data', data, '--gateway', 'http', ...(await flagsOf[kind]())]);
const eventually = (check: () => Promise<void>) => vi.waitFor(check, { interval: 500, timeout: 240_000 });

async function using<T>(server: CairnServerProcess, work: (url: string) => Promise<T>): Promise<T> {
  try {
    return await work(server.url);
  } finally {
    await server.stop();
  }
}

/** Fills the directory that the cases copy, and returns its entries. */
async function prepare(kind: Kind) {
  const data = join(root, kind);
  await using(await start(kind, data), async (url) => {
    await eventually(async () => expect((await upload(url, stored)).length).toBe(stored.length));
    expect(await cairn(url, 'gc')).toMatchObject({ code: 0 });
    await cairn(url, 'scrub', '--now');
  });
  const running = await using(await start(kind, data), () => readdir(data));
  return { kind, running, stopped: await readdir(data) };
}

/** Returns whether the server was healthy, and the uploads that it must keep. */
async function exercise(url: string, earlier: readonly Upload[], fresh: readonly Upload[]) {
  const hadNoticed = await hasNoticedFiles(url);
  const isHealthy = (await cairn(url, 'status')).code === 0;
  const sent = await upload(url, [...repeated, ...fresh]);
  // On an overloaded machine the server may notice late, and these uploads were then within its ten seconds.
  const isLate = !hadNoticed && (await hasNoticedFiles(url));
  if (isHealthy && !isLate) expect(await unreadable(url, earlier), 'unreadable, although healthy').toEqual([]);
  const acknowledged = isLate ? [] : sent;
  await cairn(url, 'gc');
  expect(await unreadable(url, acknowledged), 'acknowledged, but unreadable').toEqual([]);
  return { isHealthy, acknowledged };
}

/** Whether the upload had a file in `large/` before the harm, and has no name. */
function isLargeValue(each: Upload): boolean {
  return stored.includes(each) && each.bytes.length > 65_536 && !each.path.startsWith('/files/');
}

interface Case {
  readonly kind: Kind;
  readonly name: string;
  readonly how: 'moved while running' | 'replaced by a copy while running' | 'moved while stopped';
  matches(path: string): boolean;
}

async function run({ kind, how, matches }: Case): Promise<void> {
  const home = await mkdtemp(join(root, 'case-'));
  const [data, aside] = [join(home, 'data'), join(home, 'aside')];
  await copy(join(root, kind), data);
  let moved: string[] = [];
  let acknowledged: readonly Upload[] = [];
  if (how === 'moved while stopped') moved = await moveAside(data, aside, matches);
  else {
    ({ acknowledged } = await using(await start(kind, data), async (url) => {
      moved = await moveAside(data, aside, matches);
      if (how === 'replaced by a copy while running') await putBack(data, aside, moved);
      await awaitFileCheck();
      return exercise(url, stored, whileRunning);
    }));
  }

  const all = [...stored, ...acknowledged];
  // A server may also refuse to start, with an error of its own.
  const server = await start(kind, data).catch(
    (error: Error) => void expect(error.message).toMatch(/: cairn: |^cairn: /m),
  );
  const restarted =
    server &&
    (await using(server, async (url) => {
      expect(await unreadable(url, acknowledged), 'acknowledged, but lost in a restart').toEqual([]);
      return exercise(url, all, afterRestart);
    }));
  if (!restarted?.isHealthy) {
    await putBack(data, aside, moved);
    const kept = kind === 'cache' && moved.includes('large') ? all.filter((each) => !isLargeValue(each)) : all;
    await using(await start(kind, data), async (url) => {
      await cairn(url, 'scrub', '--now');
      // A node without peers serves no keys while its store counts as lost.
      if (kind === 'node') await cairn(url, 'cluster', 'accept-loss', '--yes');
      await cairn(url, 'gc', '--accept-loss', '--trust-metadata');
      await eventually(async () => expect(await unreadable(url, kept), 'destroyed').toEqual([]));
    });
  }
  await rm(home, { recursive: true });
}

const among = (entries: readonly string[]) => (path: string) => entries.includes(path);
const isOfBlobs = (path: string) => /^(l[^/]*|index|table[^/]*)$/.test(path);
const directories = await Promise.all((['store', 'cache', 'node'] as const).map(prepare));

it.each(directories)('$kind: has only entries that the manual lists', async ({ kind }) => {
  expect(await unlistedEntries(join(root, kind))).toEqual([]);
});

const cases = directories.flatMap(({ kind, running, stopped }) => {
  const casesOf = (how: Case['how'], names: readonly string[]) =>
    groupsOf(names).map(({ name, entries }): Case => ({ kind, name, how, matches: among(entries) }));
  const folders = running.filter((name) => statSync(join(root, kind, name), { throwIfNoEntry: false })?.isDirectory());
  return [
    ...casesOf('moved while running', running),
    { kind, name: '**/*.log', how: 'moved while running', matches: (path) => path.endsWith('.log') } satisfies Case,
    ...casesOf('replaced by a copy while running', folders).filter(({ name }) => folders.includes(name)),
    ...casesOf('moved while stopped', stopped),
    { kind, name: 'l*, index and table*', how: 'moved while stopped', matches: isOfBlobs } satisfies Case,
  ];
});

describe.concurrent('each entry and pattern', () => {
  it.each(cases)('$kind, $name: $how', run);
});

itRandom('pairs of entries', 1, async (random) => {
  const pairs = directories.flatMap(({ kind, running, stopped }) =>
    (['moved while running', 'moved while stopped'] as const).map((how): Case => {
      const names = [...(how === 'moved while running' ? running : stopped)].sort();
      const entries = [0, 1].flatMap(() => names.splice(random.below(names.length), 1));
      return { kind, name: entries.join(' and '), how, matches: among(entries) };
    }),
  );
  const failures = await Promise.all(
    pairs.map((pair) =>
      run(pair).then(
        () => [],
        (error: unknown) => [`${pair.kind}, ${pair.name}: ${pair.how}: ${error}`],
      ),
    ),
  );
  expect(failures.flat().join('\n')).toBe('');
});
