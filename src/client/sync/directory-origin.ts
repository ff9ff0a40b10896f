// Remembers which versions a directory was last checked out from or synced to, so that a sync can warn or refuse before it
// drops the files of others. A failure to read or write the record is ignored: what needs it then refuses, or finds a move.

import { readFileSync } from 'node:fs';
import { replacePrivateFile } from '../local/private-file.js';
import { statCachePath } from './stat-cache.js';

/** The names that one directory remembers. */
const namesCountMax = 16;

export interface BaseVersion {
  readonly name: string;
  readonly version: number;
  /** The folder of the version that the directory is. Empty for the whole tree. */
  readonly folder: string;
}

interface DirectoryOrigin {
  /** Whether the last checkout has left entries of its tree out. */
  readonly isPartial: boolean;
  /** The names that have since got the directory's content. It is complete for them. */
  readonly completeFor?: readonly string[] | undefined;
  /** The most recent comes last. */
  readonly versions: readonly (readonly [name: string, version: number, folder?: string])[];
}

const pathOf = (directory: string) => statCachePath(directory).replace(/memory$/, 'origin');

/** The version of the name that the directory is based on, by default that of its last checkout or sync. `directory` is a real path. */
export function baseVersionOf(directory: string, name?: string): BaseVersion | undefined {
  const found = readOrigin(directory).versions.findLast(([other]) => name === undefined || other === name);
  return found && { name: found[0], version: found[1], folder: found[2] ?? '' };
}

/** Whether the directory may lack entries of the name only because a checkout has left them out. */
export function isPartialFor(directory: string, name: string): boolean {
  const { isPartial, completeFor = [] } = readOrigin(directory);
  return isPartial && !completeFor.includes(name);
}

export function saveCheckoutOrigin(directory: string, base: Partial<BaseVersion>, isPartial: boolean): void {
  save(directory, base, () => ({ isPartial }));
}

export function saveSyncOrigin(directory: string, base: BaseVersion): void {
  save(directory, base, ({ isPartial, completeFor = [] }) => ({
    isPartial,
    completeFor: isPartial ? [...new Set([...completeFor, base.name])].slice(-namesCountMax) : undefined,
  }));
}

function readOrigin(directory: string): DirectoryOrigin {
  try {
    const { isPartial, completeFor, versions } = JSON.parse(readFileSync(pathOf(directory), 'utf8')) as DirectoryOrigin;
    return { isPartial, completeFor: completeFor && [...completeFor], versions: versions.map(([...base]) => base) };
  } catch {
    return { isPartial: false, versions: [] };
  }
}

function save(
  directory: string,
  { name, version, folder }: Partial<BaseVersion>,
  partialOf: (before: DirectoryOrigin) => Omit<DirectoryOrigin, 'versions'>,
): void {
  const before = readOrigin(directory);
  const versions = before.versions.filter(([other]) => other !== name);
  if (name !== undefined && version !== undefined) versions.push(folder ? [name, version, folder] : [name, version]);
  const text = JSON.stringify({ ...partialOf(before), versions: versions.slice(-namesCountMax) });
  try {
    if (text !== JSON.stringify(before)) replacePrivateFile(pathOf(directory), text);
  } catch {
    // The caches beside it report an unwritable directory.
  }
}
