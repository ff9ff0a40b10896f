// The `.cairnignore` files of a directory or a tree. Each applies below its folder, and the deepest one that matches a path
// decides, as in git. Unlike in git, they cannot exclude an ignore file: a checkout needs it to know what to preserve.

import { CairnError } from '../errors.js';
import { formatPath } from '../text/escape-controls.js';
import { mib } from '../units.js';
import { type Decide, folderOf, foldersAbove, IgnorePatterns, patternLines } from './ignore-patterns.js';

export const ignoreFileName = '.cairnignore';
export const ignoreFileBytesMax: number = mib;

/** The directory that marks the top of a working copy. Nothing publishes it, whatever the patterns say. */
export const stateDirectoryName = '.cairn';

export function isStateDirectory(path: string, isDirectory: boolean): boolean {
  return isDirectory && hasName(path, stateDirectoryName);
}

export function isIgnoreFile(path: string): boolean {
  return hasName(path, ignoreFileName);
}

function hasName(path: string, name: string): boolean {
  return path.endsWith(name) && (path.length === name.length || path.at(-name.length - 1) === '/');
}

/** Call before the file is read. `shown` names it. */
export function checkIgnoreFileSize(shown: string, size: number): void {
  if (size > ignoreFileBytesMax)
    throw new CairnError('too_large', `${formatPath(shown)} has more than ${ignoreFileBytesMax} bytes`);
}

/** Throws `invalid_argument` unless the file is UTF-8 text, since a guess would publish too much. */
export function parseIgnoreFile(shown: string, bytes: Uint8Array): IgnorePatterns {
  let text: string | undefined;
  try {
    if (!bytes.includes(0)) text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    // Refused below.
  }
  if (text === undefined)
    throw new CairnError('invalid_argument', `${formatPath(shown)} is not UTF-8 text: save it as UTF-8`);
  return new IgnorePatterns(patternLines(text));
}

/** Returns the patterns of a folder's file, if it has one. A folder is empty for the top, and otherwise ends in a slash. */
export type ReadIgnoreFile = (folder: string) => IgnorePatterns | undefined;
export type FetchIgnoreFile = (folder: string) => Promise<IgnorePatterns | undefined>;

interface Scope {
  readonly folder: string;
  readonly patterns: IgnorePatterns;
  readonly outer: Scope | undefined;
}

/** Reads the file of each folder once, when a path in or below it is first decided. */
export function ignoreFiles(read: ReadIgnoreFile): Decide {
  const scopes = new Map<string, Scope | undefined>();
  const scopeOf = (path: string) => {
    const own = folderOf(path);
    if (scopes.has(own)) return scopes.get(own);
    let outer: Scope | undefined;
    for (const folder of foldersAbove(path)) {
      if (!scopes.has(folder)) {
        const patterns = read(folder);
        scopes.set(folder, patterns === undefined ? outer : { folder, patterns, outer });
      }
      outer = scopes.get(folder);
    }
    return outer;
  };
  return (path, isDirectory) => {
    for (let scope = scopeOf(path); scope !== undefined; scope = scope.outer) {
      if (!isDirectory && isIgnoreFile(path)) return undefined;
      const decision = scope.patterns.decide(path.slice(scope.folder.length), isDirectory);
      if (decision !== undefined) return decision;
    }
    return undefined;
  };
}

/**
 * For files that must be fetched. The result decides a path and the directories above it. Only the files above the last
 * path stay in memory, so paths should come in order, one at a time.
 */
export function fetchedIgnoreFiles(fetch: FetchIgnoreFile): (path: string) => Promise<Decide> {
  let files = new Map<string, IgnorePatterns | undefined>();
  let last: { readonly folder: string; readonly decide: Decide } | undefined;
  return async (path) => {
    if (last?.folder === folderOf(path)) return last.decide;
    const above: typeof files = new Map();
    for (const folder of foldersAbove(path))
      above.set(folder, files.has(folder) ? files.get(folder) : await fetch(folder));
    files = above;
    last = { folder: folderOf(path), decide: ignoreFiles((folder) => above.get(folder)) };
    return last.decide;
  };
}
