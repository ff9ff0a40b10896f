// The patterns of a save's `exclude` apply only inside its paths. This file finds those that seem to mean one of the paths.

import { lstatSync, readdirSync } from 'node:fs';
import { basename, dirname, extname, join, resolve } from 'node:path';
import { wrongArgument } from '../arguments.js';
import { expandHome, withRealParents } from '../local/real-parents.js';
import { refuseMisreadExcludes } from '../sync/check-excludes.js';
import { Excludes } from '../sync/sync-excludes.js';
import { type EntryPath, isReadable } from './entry-paths.js';
import type { PathRule } from './path-list.js';

interface SavedList {
  readonly rules: readonly PathRule[];
  readonly paths: readonly EntryPath[];
  readonly base: string;
  readonly signal: AbortSignal;
  onWarning(message: string): void;
}

/**
 * Throws `invalid_argument` if a pattern is a saved path, the name of a saved file, or that of a directory that a wildcard has
 * listed. Warns of other directories: in `node_modules ~/.cache --exclude .cache`, the pattern means those inside.
 */
export async function refuseUnobeyed(
  excludes: Excludes,
  { rules, paths, base, signal, onWarning }: SavedList,
): Promise<void> {
  const positions = new Map(rules.filter(({ glob }) => !glob).map(({ absolute, position }) => [absolute, position]));
  const hasOtherPaths = paths.length > 1;
  for (const { name, absolute, real } of paths) {
    const isDirectory = lstatSync(real).isDirectory();
    if (isDirectory) await refuseMisreadExcludes({ excludes, directory: real, cwd: base, hasOtherPaths, signal });
    if (isDirectory && !hasOtherPaths) continue;
    const matches = (pattern: string, path: string) => new Excludes([pattern]).isExcluded(path, isDirectory);
    const isNamed = !isDirectory && excludes.isExcluded(basename(real), false);
    const isSpelled = (pattern: string) => resolve(base, pattern) === absolute;
    const suspects = isNamed ? excludes.patterns : [...excludes.unmatched, ...excludes.patterns.filter(isSpelled)];
    for (const pattern of suspects) {
      const hasDirectory = /\/./.test(pattern.replace(/^\*\*\//, ''));
      const isPath = hasDirectory && matches(withRealParents(resolve(base, expandHome(pattern))), real.slice(1));
      if (!isPath && !matches(pattern, basename(real))) continue;
      const problem = `pattern ${JSON.stringify(pattern)} applies only inside the paths`;
      const remedy = `to leave that path out, add ${JSON.stringify(`!${name}`)} to the paths`;
      const isFromWildcard =
        !positions.has(absolute) || expansionWith(absolute, positions, base).some((each) => !matches(pattern, each));
      if (isPath || isNamed || isSpelled(pattern) || isFromWildcard)
        throw wrongArgument('exclude', `${problem}, so it would not exclude ${name}: ${remedy}`);
      onWarning(`${problem}, so ${name} is saved: ${remedy}`);
    }
  }
}

/** The names that a shell would list with this one for `*` or `*.EXTENSION`, if the list has them all. Otherwise none. */
function expansionWith(path: string, positions: ReadonlyMap<string, number>, base: string): string[] {
  const parent = dirname(path);
  const all = isReadable(parent) ? readdirSync(parent) : [];
  const visible = all.filter((name) => !name.startsWith('.'));
  const positionOf = (name: string) => positions.get(join(parent, name));
  const isListed = (names: string[]) => {
    if (!names.includes(basename(path)) || names.some((name) => positionOf(name) === undefined)) return false;
    // A list that is written by hand may well name all of a small working directory, but a shell also sorts.
    return parent !== base || isSorted(names.toSorted((a, b) => positionOf(a)! - positionOf(b)!));
  };
  const sameKind = visible.filter((name) => name.endsWith(extname(path)));
  return (visible.length > 0 && [all, visible, sameKind].find(isListed)) || [];
}

/** In the order of any usual locale. */
function isSorted(names: readonly string[]): boolean {
  const keys = [
    (name: string) => name,
    (name: string) => name.toLowerCase(),
    (name: string) => name.toLowerCase().replace(/[\W_]/g, ''),
  ];
  return names
    .slice(1)
    .every((name, i) => keys.some((keyOf) => keyOf(names[i]!) <= keyOf(name)) || names[i]!.localeCompare(name) <= 0);
}
