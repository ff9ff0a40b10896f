// Round-trips random directories through `cairn sync` and `cairn checkout`, into empty directories and over earlier
// checkouts.

import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, vi } from 'vitest';
import { snapshot } from '../support/disk/file-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('round-trip');
let server: CairnServerProcess;

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(directory, 'cache'));
  server = await startCairnServer(['--data', join(directory, 'data'), '--durability', 'memory']);
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await server.stop();
});

/**
 * Few names, so that one is often a file in one tree and a directory in another. They are unusual, and test the edge
 * cases of path ordering.
 */
const names = [
  'a',
  'a-',
  'a.b',
  'a b',
  'A',
  'b',
  '-rf',
  '...',
  ' ',
  'new\nline',
  '"quoted"',
  'back\\slash',
  '*',
  'é',
  'e\u0301',
  '日本語',
  '🎉',
  '\uffee',
  'x'.repeat(255),
  '.cairn-0123456789abcdef.part',
  '.hidden',
  '\x7f\x01',
];

function makeEntries(random: SeededRandom, path: string, depth: number): void {
  mkdirSync(path, { recursive: true });
  const own = names.filter(() => random.chance(0.35));
  for (const name of own) {
    const entry = join(path, name);
    const dice = random.below(100);
    if (dice < 30 && depth < 5) makeEntries(random, entry, depth + 1);
    else if (dice < 45) symlinkSync(target(random, depth, own), entry);
    else {
      const size = random.pick([0, 0, 1, 100, 4096, 65_536, 65_537, dice < 55 ? 1_500_000 : 10]);
      writeFileSync(entry, random.bytes(size));
      chmodSync(entry, random.pick([0o644, 0o755, 0o444, 0o555]));
    }
  }
}

/** A symlink within the tree. It often points to a sibling, which may be another symlink or may not exist. */
function target(random: SeededRandom, depth: number, neighbours: readonly string[]): string {
  const climb = Array.from({ length: random.between(0, depth) }, () => '..');
  return [...climb, random.pick(neighbours), ...(random.chance(0.3) ? [random.pick(names)] : [])].join('/');
}

async function run(args: readonly string[]) {
  const finished = await runCairn(args, { server: server.url });
  expect(finished.code, finished.stderr).toBe(0);
  return finished;
}

itRandom('random directories round-trip, even over an earlier checkout', 1, async (random) => {
  const over = join(directory, 'over');
  const source = join(directory, `source-${random.seed}`);
  makeEntries(random, source, 0);
  const deep = Array.from({ length: 120 }, (_, i) => `d${i}`);
  mkdirSync(join(source, ...deep), { recursive: true });
  if (random.chance(0.5)) writeFileSync(join(source, ...deep, 'file'), 'deep');

  const tree = (await run(['sync', source])).stdout.trim();
  const fresh = join(directory, `fresh-${random.seed}`);
  await run(['checkout', tree, fresh]);
  await run(['checkout', tree, over, '--delete']);
  const want = await snapshot(source);
  for (const copy of [fresh, over]) {
    execFileSync('diff', ['-r', '-x', '.cairn', '--no-dereference', source, copy]);
    expect(await snapshot(copy)).toEqual(want);
    expect((await run(['verify', tree, copy])).stdout).toBe('');
  }
  expect((await run(['sync', over])).stdout.trim()).toBe(tree);
});
