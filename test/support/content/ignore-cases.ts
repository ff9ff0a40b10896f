// Random directories with ignore files, and what git takes of them.

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import type { CairnClient } from '../../../src/client/client.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { testDirectory } from '../servers/tiers.js';
import type { SeededRandom } from '../simulation/random.js';

const casesPerDirectory = 25;
const names = ['a', 'b', 'ab', 'a.c', '.a', 'B', 'b ', '#a', '!a', '[a]', '*', 'a-', '7', 'Icon', 'Icon\r'];
/** These leave out where Cairn differs on purpose, and `a**`, whose meaning depends on the release of git. */
const globs = [
  ...names,
  ...['a', 'b', '*', '**', '**', '***', '?', '??', 'a*', '*b', '*.c', '.*', '*a*', 'a?c', 'b\\ ', '\\#a', '\\!a'],
  ...['\\*', '\\[a]', '[ab]', '[!a]', '[^a-b]*', '[]a]', 'a[-.]*', '[[:digit:][:upper:]]', '[a', 'Icon[\r]'],
];

function randomLine(random: SeededRandom): string {
  const path = Array.from({ length: random.pick([1, 1, 1, 2, 2, 3]) }, () => random.pick(globs)).join('/');
  const maybe = (probability: number, text: string) => (random.chance(probability) ? text : '');
  const end = maybe(0.2, '/') + maybe(0.1, '  ') + maybe(0.02, '\\') + maybe(0.2, '\r');
  return `${maybe(0.3, '!')}${maybe(0.2, '/')}${path}${end}\n`;
}

function fill(random: SeededRandom, folder: string, depth: number): void {
  mkdirSync(folder);
  if (depth === 0 || random.chance(0.4)) {
    const lines = Array.from({ length: random.between(1, 5) }, () => randomLine(random));
    writeFileSync(join(folder, '.cairnignore'), (random.chance(0.1) ? '\uFEFF' : '') + lines.join(''));
  }
  for (const name of new Set(Array.from({ length: 5 }, () => random.pick(names)))) {
    if (depth < 3 && random.chance(0.3)) fill(random, join(folder, name), depth + 1);
    else writeFileSync(join(folder, name), '');
  }
}

/** The directory is a folder of a working copy, whose top has an ignore file too. `files` are sorted. */
export async function randomIgnoreCases(random: SeededRandom): Promise<{ directory: string; files: string[] }> {
  const top = await testDirectory();
  const directory = join(top, 'cases');
  mkdirSync(join(top, '.cairn'));
  mkdirSync(directory);
  writeFileSync(
    join(top, '.cairnignore'),
    `/cases/*/${random.pick(['a', 'b', 'a*'])}\n${random.pick(['7', '.a', 'B/'])}\n`,
  );
  for (let i = 0; i < casesPerDirectory; i++) fill(random, join(directory, `case-${i}`), 0);
  const git = (...args: string[]) => execFileSync('git', ['-c', 'core.ignoreCase=false', ...args], { cwd: directory });
  git('init', '--quiet', top);
  const listed = git('ls-files', '-z', '--others', '--exclude-per-directory=.cairnignore', '--exclude=!.cairnignore');
  return { directory, files: listed.toString().split('\0').slice(0, -1).sort() };
}

/** The sorted paths of the files of a name. */
export async function filesOfTree(client: CairnClient, name: string): Promise<string[]> {
  const reader = await TreeReader.open(treeSource(client), (await (await client.namedTrees()).find(name)).tree);
  return (await Array.fromAsync(reader.items())).flatMap(({ kind, path }) => (kind === 'file' ? [path] : [])).sort();
}
