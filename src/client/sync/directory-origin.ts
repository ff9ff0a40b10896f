// Remembers which versions a directory was last checked out from or synced to, so that a sync can warn before it drops the
// files of others. The record only causes warnings, so a failure to read or write it is ignored.

import { readFileSync } from 'node:fs';
import { replacePrivateFile } from '../local/private-file.js';
import { statCachePath } from './stat-cache.js';

/** The names that one directory remembers. */
const namesCountMax = 16;

export interface DirectoryOrigin {
  /** Whether the last checkout has left entries of its tree out. */
  readonly isPartial: boolean;
  readonly versions: readonly (readonly [name: string, version: number])[];
}

const pathOf = (directory: string) => statCachePath(directory).replace(/memory$/, 'origin');

/** `directory` is a real path. */
export function readOrigin(directory: string): DirectoryOrigin {
  try {
    const { isPartial, versions } = JSON.parse(readFileSync(pathOf(directory), 'utf8')) as DirectoryOrigin;
    return { isPartial, versions: [...new Map(versions)] };
  } catch {
    return { isPartial: false, versions: [] };
  }
}

export function saveOrigin(
  directory: string,
  { name, version }: { readonly name?: string; readonly version?: number },
  isPartial: boolean,
): void {
  const before = readOrigin(directory);
  const versions = before.versions.filter(([other]) => other !== name);
  if (name !== undefined && version !== undefined) versions.push([name, version]);
  const text = JSON.stringify({ isPartial, versions: versions.slice(-namesCountMax) });
  try {
    if (text !== JSON.stringify(before)) replacePrivateFile(pathOf(directory), text);
  } catch {
    // The caches beside it report an unwritable directory.
  }
}
