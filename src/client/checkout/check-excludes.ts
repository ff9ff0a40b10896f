// Finds exclude patterns that protect nothing. The usual mistake is a path that the shell has completed: in
// `checkout data work --exclude work/results/`, the pattern means `work/work/results/`. This file only reads.

import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { TreeReader } from '../../format/tree/tree-reader.js';
import { wrongArgument } from '../arguments.js';
import { withRealParents } from '../local/real-parents.js';
import { describeUnmatched, Excludes } from '../sync/sync-excludes.js';

export interface ExcludesCheck {
  readonly excludes: Excludes;
  readonly reader: Pick<TreeReader, 'items'>;
  /** A real path. */
  readonly directory: string;
  /** Whether the checkout may delete or overwrite local data. */
  readonly isDestructive: boolean;
  readonly signal: AbortSignal;
  onWarning(message: string): void;
}

/** A warning alone does not justify reading all of a large directory, most of which the checkout may never visit. */
const searchedEntriesCountMax = 100_000;

/**
 * Warns of the patterns that match nothing in the tree or the directory. If one of them is the path of an unprotected
 * entry, a destructive checkout throws `invalid_argument` instead.
 */
export async function checkExcludes(check: ExcludesCheck): Promise<void> {
  const { excludes, reader, isDestructive, onWarning } = check;
  let searchedCount = 0;
  for await (const _ of unprotectedEntries(check)) {
    if (excludes.hasMatchedAll || (!isDestructive && ++searchedCount > searchedEntriesCountMax)) return;
  }
  for await (const { path, kind } of reader.items()) {
    if (excludes.hasMatchedAll) return;
    excludes.isExcluded(path, kind === 'directory');
  }
  if (isDestructive) for (const pattern of excludes.unmatched) await refusePath(check, pattern);
  if (!excludes.hasMatchedAll) onWarning(describeUnmatched(excludes.unmatched));
}

async function refusePath(check: ExcludesCheck, pattern: string): Promise<void> {
  const { directory } = check;
  const slash = pattern.endsWith('/') ? '/' : '';
  const fromTop = relative(directory, join(directory, pattern));
  const fromShell = relative(directory, withRealParents(resolve(pattern)));
  const listed = pattern.includes(',')
    ? pattern.split(',').map((each) => relative(directory, join(directory, each)))
    : [];
  const inside = [fromTop, fromShell, ...listed].filter((path) => !/^(\.\.(\/|$)|$)/.test(path));
  // An existing name may look like a pattern, and a shell completes a link to a directory with a slash.
  const literals = inside.filter((path) => existsSync(join(directory, path) + slash));
  const isShifted = fromShell !== fromTop && inside.includes(fromShell) && pattern.includes('/');
  if (literals.length === 0 && !isShifted) return;
  const intended = new Excludes(isShifted ? [`/${fromShell}${slash}`] : []);
  for await (const { path, isDirectory } of unprotectedEntries(check)) {
    if (!literals.includes(path) && !intended.isExcluded(path, isDirectory)) continue;
    const right = literals.includes(path) ? `/${path.replace(/[\\*?[]/g, '\\$&')}` : intended.patterns[0];
    throw wrongArgument(
      'exclude',
      `pattern ${JSON.stringify(pattern)} matches nothing, so it would not protect ${JSON.stringify(path)}. Patterns are relative to the target directory, as in a .gitignore: write ${JSON.stringify(right)}`,
    );
  }
}

/** Skips unreadable directories, and follows no links. */
async function* unprotectedEntries({ excludes, directory, signal }: ExcludesCheck) {
  const parents = [''];
  for (let parent = parents.pop(); parent !== undefined; parent = parents.pop()) {
    throwIfCanceled(signal);
    for (const entry of await readdir(join(directory, parent), { withFileTypes: true }).catch(() => [])) {
      const [path, isDirectory] = [parent + entry.name, entry.isDirectory()];
      if (excludes.isExcluded(path, isDirectory)) continue;
      if (isDirectory) parents.push(`${path}/`);
      yield { path, isDirectory };
    }
  }
}
