// Refuses the exclude patterns that would not do what their caller meant. The usual mistake is a path that the shell has
// completed: in `sync work --exclude work/results/`, the pattern means `work/work/results/`. This file only reads.

import { existsSync, lstatSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { wrongArgument } from '../arguments.js';
import { type FollowLink, linkFollower } from '../local/follow-link.js';
import { expandHome, withRealParents } from '../local/real-parents.js';
import { describeUnmatched, Excludes } from './sync-excludes.js';

export interface ExcludesCheck {
  readonly excludes: Excludes;
  /** A real path. */
  readonly directory: string;
  /** Where the caller's relative paths begin. Defaults to the working directory. */
  readonly cwd?: string | undefined;
  /** Whether an upload has more than this directory. */
  readonly hasOtherPaths?: boolean;
  /** Whether an upload sends what links lead to. */
  readonly followsLinks?: boolean | undefined;
  /** Undefined for an upload. A destructive checkout may delete or overwrite local data. */
  readonly checkout?: { readonly reader: { items(): AsyncIterable<TreeItem> }; readonly isDestructive: boolean };
  readonly signal: AbortSignal;
}

interface Entry {
  readonly path: string;
  readonly isDirectory: boolean;
  /** Whether the call may send, write or delete it, unless it is excluded. */
  readonly isAtRisk: boolean;
}

/** A warning alone does not justify reading all of a large directory, most of which a checkout may never visit. */
const searchedEntriesCountMax = 100_000;

/**
 * Throws `invalid_argument` if a pattern matches nothing, but is the path of an entry that the call would send, write or
 * delete. Reads the directory only if a pattern can be such a path.
 */
export async function refuseMisreadExcludes(check: ExcludesCheck): Promise<void> {
  const { excludes } = check;
  const suspects = excludes.unmatched.flatMap((pattern) => {
    const meant = meantBy(check, pattern).map((each) => new Excludes([each]));
    return meant.map((intended) => ({ pattern, intended, missed: undefined as string | undefined }));
  });
  if (suspects.length === 0) return;
  for await (const { path, isDirectory, isAtRisk } of includedEntries(check)) {
    for (const each of suspects) if (isAtRisk && each.intended.isExcluded(path, isDirectory)) each.missed ??= path;
  }
  const misread = suspects.find(({ pattern, missed }) => missed !== undefined && excludes.unmatched.includes(pattern));
  if (misread === undefined) return;
  const [pattern, missed, right] = [misread.pattern, misread.missed, misread.intended.patterns[0]].map((text) =>
    JSON.stringify(text),
  );
  throw wrongArgument(
    'exclude',
    `pattern ${pattern} matches nothing, so it would not exclude ${missed}. Patterns are relative to ${check.directory}, as in a .gitignore: write ${right}`,
  );
}

/** For a checkout, which does not visit every entry by itself. */
export async function warnOfUnmatched(check: ExcludesCheck, onWarning: (message: string) => void): Promise<void> {
  const { excludes } = check;
  let searchedCount = 0;
  for await (const { isAtRisk } of includedEntries(check)) {
    if (excludes.hasMatchedAll || (!isAtRisk && ++searchedCount > searchedEntriesCountMax)) return;
  }
  if (!excludes.hasMatchedAll) onWarning(describeUnmatched(excludes.unmatched));
}

/** The patterns that would match what this one names if it is read as a path, or as a list of paths. */
function meantBy(
  { excludes, directory, cwd = '.', hasOtherPaths, followsLinks, checkout }: ExcludesCheck,
  pattern: string,
): string[] {
  const slash = pattern.endsWith('/') ? '/' : '';
  const inDirectory = (path: string) => relative(directory, join(directory, path));
  const fromTop = inDirectory(pattern);
  const absolute = resolve(cwd, expandHome(pattern));
  const fromShell = relative(directory, followsLinks ? keepingLinks(directory, absolute) : withRealParents(absolute));
  if (!checkout && !hasOtherPaths && leavesNothing(pattern, fromShell, excludes.patterns)) return [];
  const inside = [...new Set([fromTop, fromShell, ...pattern.split(',').map(inDirectory)])].filter(
    (path) => !/^(\.\.(\/|$)|$)/.test(path),
  );
  // An existing name may look like a pattern.
  const literals = inside.filter((path) => {
    if (!existsSync(join(directory, path) + slash)) return false;
    const isDirectory = (followsLinks ? statSync : lstatSync)(join(directory, path)).isDirectory();
    // A shell completes a link to a directory with a slash. By default an upload sends nothing from behind a link.
    return (isDirectory || slash === '' || checkout !== undefined) && !excludes.isExcluded(path, isDirectory);
  });
  // A pattern with `../` never matches, also if it leads back into the directory.
  const shifted = inside.filter(
    (path) => pattern.includes('../') || (path === fromShell && path !== fromTop && pattern.includes('/')),
  );
  return [
    ...literals.map((path) => `/${path.replace(/[\\*?[]| $/g, '\\$&')}`),
    ...shifted.map((path) => `/${path}${slash}`),
  ];
}

/** Like `withRealParents`, but resolves no link inside the directory, since the tree has the target under the link's name. */
function keepingLinks(directory: string, path: string): string {
  if (dirname(path) === path) return path;
  const parent = keepingLinks(directory, dirname(path));
  const joined = join(parent, basename(path));
  return `${parent}/`.startsWith(`${directory}/`) ? joined : withRealParents(joined);
}

/**
 * No caller means to upload nothing: `dist/*` comes from the .gitignore above `dist`, perhaps with `!dist/.gitkeep`. Any other
 * exception may be the list of what to upload.
 */
function leavesNothing(pattern: string, fromShell: string, patterns: readonly string[]): boolean {
  const exception = `!${pattern.slice(0, -fromShell.length)}`;
  const isException = (each: string) => each.startsWith(exception) && !each.startsWith(`${exception}.`);
  return ['*', '**', '**/*'].includes(fromShell) && pattern.endsWith('*') && !patterns.some(isException);
}

/** The entries of the directory and the tree that are not excluded. Skips unreadable directories. */
async function* includedEntries(check: ExcludesCheck): AsyncGenerator<Entry> {
  const { excludes, directory, followsLinks, checkout, signal } = check;
  const parents = [''];
  const followLink = linkFollower(directory);
  for (let parent = parents.pop(); parent !== undefined; parent = parents.pop()) {
    throwIfCanceled(signal);
    for (const entry of await readdir(join(directory, parent), { withFileTypes: true }).catch(() => [])) {
      const path = parent + entry.name;
      const isDirectory =
        followsLinks && entry.isSymbolicLink() ? leadsToDirectory(followLink, path) : entry.isDirectory();
      if (excludes.isExcluded(path, isDirectory)) continue;
      if (isDirectory) parents.push(`${path}/`);
      yield { path, isDirectory, isAtRisk: checkout?.isDestructive ?? true };
    }
  }
  let last = '';
  for await (const { path, kind } of checkout?.reader.items() ?? []) {
    // A pattern may match only a directory, which has no entry of its own.
    for (let end = path.indexOf('/'); end > 0; end = path.indexOf('/', end + 1))
      if (!last.startsWith(path.slice(0, end + 1))) excludes.isExcluded(path.slice(0, end), true);
    last = path;
    const isDirectory = kind === 'directory';
    if (!excludes.isExcluded(path, isDirectory)) yield { path, isDirectory, isAtRisk: true };
  }
}

function leadsToDirectory(followLink: FollowLink, link: string): boolean {
  try {
    return followLink(link).stats.isDirectory();
  } catch {
    // The sync reports why, and sends nothing from behind this link.
    return false;
  }
}
