// The paths that the caller of a save or a restore names, and the byte paths below them. A byte path has one character
// for each byte, because file names need not be UTF-8.

import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { formatPath } from '../../base/text/escape-controls.js';
import { arrayArgument, pathArgument, wrongArgument } from '../arguments.js';
import { withRealParents } from '../local/real-parents.js';

export interface EntryPath {
  /** What the entry calls it, which does not depend on where the machine has its working and home directories. */
  readonly name: string;
  /** Absolute, and without links except in its last component. */
  readonly real: string;
}

/** Sorted by name. Throws `invalid_argument` if there are none, or if one contains another. */
export function entryPaths(given: readonly string[], cwd = '.'): EntryPath[] {
  const base = resolve(pathArgument(cwd, 'cwd'));
  const paths = arrayArgument(given, 'paths', pathArgument).map((text) => {
    if (text === '') throw wrongArgument('paths', 'must not contain an empty path');
    const absolute = resolve(base, text);
    const real = absolute === base && existsSync(base) ? realpathSync(base) : withRealParents(absolute);
    return { name: nameOf(text, absolute, base), absolute, real };
  });
  if (paths.length === 0) throw wrongArgument('paths', 'must name a file or directory');
  for (const outer of paths) {
    const inner = paths.find(
      (each) => each !== outer && (contains(outer.absolute, each.absolute) || contains(outer.real, each.real)),
    );
    if (inner) throw wrongArgument('paths', `must not overlap, but ${outer.name} contains ${inner.name}`);
  }
  return paths.sort((a, b) => (a.name < b.name ? -1 : 1));
}

function nameOf(text: string, absolute: string, base: string): string {
  const home = homedir();
  // Of the two directories, the inner one counts.
  const isInHome = contains(home, absolute) && !(contains(base, absolute) && contains(home, base));
  if (isAbsolute(text) && isInHome) return join('~', relative(home, absolute));
  return !isAbsolute(text) || contains(base, absolute) ? relative(base, absolute) || '.' : absolute;
}

function contains(outer: string, inner: string): boolean {
  return !/^\.\.(\/|$)/.test(relative(outer, inner));
}

export function toBytePath(path: string): string {
  return Buffer.from(path).toString('latin1');
}

export function fromBytePath(bytePath: string): string {
  return Buffer.from(bytePath, 'latin1').toString();
}

export function formatBytePath(bytePath: string): string {
  return formatPath(fromBytePath(bytePath));
}

/** The form that `node:fs` takes. */
export function fsPath(bytePath: string): string | Buffer {
  return /[\x80-\xff]/.test(bytePath) ? Buffer.from(bytePath, 'latin1') : bytePath;
}
