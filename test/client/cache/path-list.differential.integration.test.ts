// Random lists of paths beside `@actions/glob`, the library of `actions/cache`. Each difference must be one that
// docs/reference/cache-entries.md lists.

import { lstatSync, readdirSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { create } from '@actions/glob';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { jobWith } from '../../support/build-caches/cache-jobs.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';

const data = suiteDirectory('differential');
let served: Served;
let client: CairnClient;

beforeAll(async () => {
  served = await serve(undefined, { data, durability: 'memory', cache: { bytesMax: 2 ** 30, keepSeconds: 1 } });
  client = connect(served.url);
});
afterEach(() => void vi.unstubAllEnvs());
afterAll(async () => {
  client.close();
  await served.server.close();
});

/** Files are relative to the parent of the working directory `work` and the home directory `~`. */
const topWith = (files: readonly string[]) => jobWith(Object.fromEntries(files.map((file) => [file, ''])));
const fromTop = (path: string) => (path.startsWith('~') ? path : `work/${path}`);
const filesAmong = (top: string, paths: string[]) => paths.filter((path) => lstatSync(join(top, path)).isFile()).sort();
const isInside = (outer: string, path: string) => path.startsWith(`${outer}/`);

function optionsAt(top: string) {
  vi.stubEnv('HOME', join(top, '~'));
  return { cwd: join(top, 'work') };
}

async function restore(list: readonly string[], requireAll = false) {
  const top = await jobWith();
  const result = await client.restoreCache('ci/a', list, { requireAll, ...optionsAt(top) });
  return { isExact: result?.isExact, files: filesAmong(top, readdirSync(top, { recursive: true, encoding: 'utf8' })) };
}

/** Undefined if the save refuses the list. */
async function cached(top: string, list: readonly string[]): Promise<string[] | undefined> {
  const code = await client.saveCache('ci/a', list, optionsAt(top)).then(() => 'ok', errorCode);
  if (code === 'invalid_argument') return undefined;
  if (code === 'failed_precondition') return [];
  const { isExact, files } = await restore(list);
  expect([code, isExact], list.join(' ')).toEqual(['ok', true]);
  return files;
}

async function glob(top: string, list: readonly string[], implicitDescendants: boolean): Promise<string[]> {
  const lines = list.map((line) => line.replace(/^(!?)(.*)/, (_, sign, path) => `${sign}${top}/${fromTop(path)}`));
  // The library prints debug commands for the runner.
  const printing = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const searching = create(lines.join('\n'), { implicitDescendants }).then((globber) => globber.glob());
  return (await searching.finally(() => printing.mockRestore())).map((path) => relative(top, path));
}

/** The library matches each line, and the documented precedence combines them. */
async function documented(top: string, list: readonly string[]): Promise<string[]> {
  const files = new Set<string>();
  for (const [position, line] of list.entries()) {
    if (line.startsWith('!')) continue;
    const named = fromTop(line).replace(/\/(\*\*)?$/, '');
    let selected = filesAmong(top, await glob(top, [line.replace(/\/\*\*$/, '/*')], true));
    for (const [at, exclusion] of list.entries()) {
      if (!exclusion.startsWith('!')) continue;
      const [pattern, isLater] = [exclusion.slice(1).replace(/\/\*\*$/, '/'), position > at];
      const isUnanchored = pattern.startsWith('**/');
      for (const match of await glob(top, isUnanchored ? [pattern, `~/${pattern}`] : [pattern], false)) {
        const directory = isLater && pattern.endsWith('/*') ? dirname(match) : match;
        if ((isLater || isUnanchored) && isInside(directory, named)) continue;
        selected = selected.filter((file) => file !== match && !isInside(match, file));
      }
    }
    for (const file of selected) files.add(file);
  }
  return [...files].sort();
}

function randomFile(random: SeededRandom): string {
  const directories = Array.from({ length: random.between(1, 3) }, () => random.pick(['a', 'b', '.c']));
  return join(random.chance(0.2) ? '~' : 'work', ...directories, random.pick(['x.o', 'y']));
}

/** Mostly a generalization of a path that exists. */
function randomLine(random: SeededRandom, files: readonly string[]): string {
  const [top, ...all] = (random.chance(0.9) ? random.pick(files) : randomFile(random)).split('/');
  const names = all.slice(0, random.between(1, all.length));
  const parts = names.map((name) => (random.chance(0.2) ? random.pick(['?*', '?', '[ab]', `*${name.at(-1)}`]) : name));
  if (random.chance(0.25)) parts.splice(0, random.below(parts.length), '**');
  const ending = names.length < all.length && random.chance(0.3) ? random.pick(['/', '/*', '/**']) : '';
  return (top === '~' ? '~/' : '') + parts.join('/') + ending;
}

function randomJob(random: SeededRandom) {
  const files = Array.from({ length: 12 }, () => randomFile(random));
  const line = () => randomLine(random, files.slice(0, 3));
  const anyLine = () => (random.chance(0.5) ? '!' : '') + line();
  const others = Array.from({ length: random.below(5) }, anyLine);
  return { files, anyLine, list: others.toSpliced(random.between(0, others.length), 0, line()) };
}

const rounds = roundsFor({ usual: 30, all: 500 });

itRandom('a list selects what the library does, except as documented', rounds, async (random) => {
  const { files, list } = randomJob(random);
  const top = await topWith(files);
  const got = await cached(top, list);
  if (got === undefined) return expect(list.join(' ')).toMatch(/![^~]/);
  expect(got, list.join(' ')).toEqual(await documented(top, list));
  const mayDiffer = /!\*\*|!.* [^!]|[*?].*\/\*\*/.test(list.join(' '));
  if (!mayDiffer) expect(got, list.join(' ')).toEqual(filesAmong(top, await glob(top, list, true)));
});

itRandom('an exact hit for an edited list has all that its own save would have', rounds, async (random) => {
  const { files, list, anyLine } = randomJob(random);
  const top = await topWith(files);
  const at = random.below(list.length);
  const widened = list[at]!.startsWith('!') ? [] : [`**/${basename(list[at]!.replace(/\/\*+$/, ''))}`];
  const added = random.chance(0.6) ? widened : [random.pick([anyLine(), random.pick(list)])];
  const edited = list.toSpliced(at, added === widened ? 1 : random.below(2), ...added);
  const own = await cached(top, edited);
  if (!own || !(await cached(top, list))?.length) return;
  const excludesOnlyInSave = list.some((line) => line.startsWith('!')) && !edited.join().includes('!');
  const { isExact, files: got } = await restore(edited, excludesOnlyInSave);
  const isPath = (line: string) => !/[!*?[]/.test(line);
  const paths = list.filter(isPath).map((path) => path.replace(/\/$/, ''));
  const hasNested = paths.some((outer) => paths.some((path) => isInside(outer, path)));
  const mayBeExpansion =
    paths.length > 0 && added.some((line) => !isPath(line) && (hasNested || !line.includes('**/')));
  if (isExact && !mayBeExpansion) expect(got, `${list.join(' ')}, then ${edited.join(' ')}`).toEqual(own);
});

it.each([
  { list: '!a/key a', less: 'a/key' },
  { list: '!a/key a/key a/x', less: 'a/key' },
  { list: '!a/b */*/x a/x', less: 'a/b/x' },
  { list: '~/c !**/key', less: '~/c/key' },
  { list: 'a/b/x !**/b', more: 'a/b/x' },
  { list: 'a/{x,y}', more: 'a/x' },
  { list: 'a/x/**', less: 'a/x' },
  { list: 'a/b a/x/', more: 'a/x' },
])('differs for $list', async ({ list, more, less }) => {
  const top = await topWith(['a/key', 'a/x', 'a/b/x', '~/c/key', '~/c/x'].map(fromTop));
  const [ours, theirs] = [
    (await cached(top, list.split(' ')))!,
    filesAmong(top, await glob(top, list.split(' '), true)),
  ];
  const only = (a: string[], b: string[]) => a.filter((file) => !b.includes(file));
  expect([only(ours, theirs), only(theirs, ours)]).toEqual([more, less].map((file) => (file ? [fromTop(file)] : [])));
});
