// Parses the list of paths of a save or a restore: literal paths, glob patterns, and exclusions with a leading `!`. The pattern
// library is loaded only for a list that has a pattern.

import { dirname, join, resolve } from 'node:path';
import type { Minimatch } from 'minimatch';
import { arrayArgument, pathArgument, wrongArgument } from '../arguments.js';
import { expandHome } from '../local/real-parents.js';
import { absoluteOf, behindLinks, nameOf, pathBelow, statsIfPresent } from './entry-paths.js';

const wildcard = /[*?]|\[[^/]+\]|\{.+\}/;

export interface GivenPaths {
  readonly words: readonly string[];
  /** The absolute working directory. */
  readonly base: string;
}

/** A path or a pattern. */
export interface PathRule {
  /** As the caller wrote it. */
  readonly text: string;
  readonly name: string;
  readonly absolute: string;
  /**
   * The directory up to which links are followed: the part of a pattern before its first wildcard, a path that ends with
   * `/.`, and otherwise the parent.
   */
  readonly anchor: string;
  readonly realAnchor: string;
  /** For the part below the anchor. Undefined for a literal path. */
  readonly glob: Minimatch | undefined;
  /** Takes a path relative to the anchor, or undefined for one outside it. */
  matches(below: string | undefined, isDirectory: boolean): boolean;
}

export interface PathList {
  readonly included: PathRule[];
  readonly excluded: PathRule[];
}

/** Throws `invalid_argument` if there is no path, or an empty one. */
export function pathsArgument(paths: readonly string[], cwd = '.'): GivenPaths {
  const words = arrayArgument(paths, 'paths', pathArgument);
  if (words.length === 0) throw wrongArgument('paths', 'must name a file or directory');
  return { words, base: resolve(pathArgument(cwd, 'cwd')) };
}

/** A word is literal if it exists, or is one of the absolute paths in `saved`. Throws `invalid_argument`. */
export async function parsePathList({ words, base }: GivenPaths, saved?: ReadonlySet<string>): Promise<PathList> {
  const exists = (text: string) => statsIfPresent(resolve(base, text)) !== undefined;
  // In `!../../a`, the second component would cancel the first.
  const isLiteral = (text: string) =>
    !/(^!|[\n*?]).*\/\.\.(\/|$)/s.test(text) && (exists(text) || saved?.has(absoluteOf(text, base)) === true);
  const lines = words.flatMap((word) => (hasLines(word) && !isLiteral(word) ? linesOf(word) : word));
  const list: PathList = { included: [], excluded: [] };
  for (const text of new Set(lines)) {
    const path = text.startsWith('~') && !exists(text) ? withHome(text) : text;
    const [isPath, isNegated, negated] = [isLiteral(path), text.startsWith('!'), text.slice(1)];
    if (isPath || !isNegated) list.included.push(await parseRule(text, path, base, isPath));
    // An entry must not be able to cancel an exclusion by having a path of its name. But `*` may expand to `!a` and `a`.
    const isSibling = isPath && isNegated && !negated.includes('/') && (negated === '' || lines.includes(negated));
    if (isNegated && !isSibling) list.excluded.push(...(await parseExclusion(text, base)));
  }
  for (const text of lines.filter(hasLines).flatMap(linesOf))
    if (text.startsWith('!')) list.excluded.push(...(await parseExclusion(text, base)));
  if (list.included.length === 0)
    throw wrongArgument('paths', 'must name a file or directory, and not only exclusions');
  return list;
}

/** What the literal rules would mean if no path had their names. An earlier restore may have read them so. */
export function otherMeanings(rules: readonly PathRule[], base: string): Promise<PathRule[]> {
  const texts = rules.filter(
    ({ glob, text }) => !glob && (text.startsWith('~') || hasLines(text) || wildcard.test(text)),
  );
  const lines = texts.flatMap(({ text }) => (hasLines(text) ? linesOf(text) : text));
  return Promise.all(lines.map((text) => parseRule(text, withHome(text), base, false)));
}

/** If the working directory has an entry `~`, both meanings of that name are excluded. */
function parseExclusion(text: string, base: string): Promise<PathRule[]> {
  const path = text.slice(1).trimStart();
  if (path === '') throw wrongArgument('paths', 'must have a path or pattern after "!"');
  const meanings = new Set(statsIfPresent(join(base, '~')) ? [withHome(path), path] : [withHome(path)]);
  return Promise.all([...meanings].map((each) => parseRule(text, each, base, false)));
}

function withHome(text: string): string {
  return expandHome(text === '~' ? '~/' : text);
}

/** A shell that splits a list from Windows leaves a carriage return on each word. */
function hasLines(text: string): boolean {
  return /\n|\r$/.test(text);
}

function linesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
}

async function parseRule(text: string, path: string, base: string, isLiteral: boolean): Promise<PathRule> {
  // The name lacks the working and home directories, which may themselves look like patterns.
  const [name, absolute] = [nameOf(path, base), absoluteOf(path, base)];
  if (!isLiteral && /[*?].*\/\.\.(\/|$)/.test(text))
    throw wrongArgument('paths', `must not have ".." after a wildcard, as ${JSON.stringify(text)} does`);
  const components = name.split('/');
  // Braces may span components.
  const wildcardAt = isLiteral ? -1 : name.search(wildcard);
  const first = wildcardAt < 0 ? -1 : name.slice(0, wildcardAt).split('/').length - 1;
  const pattern = first < 0 ? [] : components.slice(first);
  const isOwnAnchor = first >= 0 || absolute === base || /\/\.\/*$/.test(path);
  const anchor = isOwnAnchor ? join(absolute, ...pattern.map(() => '..')) : dirname(absolute);
  const glob = first < 0 ? undefined : await compile(pattern.join('/') + (path.endsWith('/') ? '/' : ''));
  const literal = pathBelow(anchor, absolute);
  const matches: PathRule['matches'] = (below, isDirectory) => {
    if (below === undefined || below === literal || glob === undefined) return below === literal;
    return below === '' ? literal === '**' : glob.match(isDirectory ? `${below}/` : below);
  };
  return { text, name, absolute, anchor, realAnchor: behindLinks(anchor), glob, matches };
}

async function compile(pattern: string): Promise<Minimatch> {
  const { Minimatch } = await import('minimatch');
  return new Minimatch(pattern, { dot: true, nocomment: true, noext: true, nonegate: true });
}
