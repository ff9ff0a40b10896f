// Remembers which versions a directory was last checked out from or synced to, so that a sync can warn or refuse before it
// drops the files of others. A failure to read or write the record is ignored: what needs it then refuses, or finds a move.

import { readFileSync } from 'node:fs';
import { type BlobHash, hashHex, toHash } from '../../base/digest.js';
import { replacePrivateFile } from '../local/private-file.js';
import { statCachePath } from './stat-cache.js';

/** The names that one directory remembers. */
const namesCountMax = 16;

export interface BaseVersion {
  readonly name: string;
  readonly version: number;
  /** The folder of the version that the directory is. Empty for the whole tree. */
  readonly folder: string;
  /** The version's tree, which outlasts its number. Releases before 0.11.0 do not record it. */
  readonly tree?: BlobHash | undefined;
  /** After a sync: the tree that the directory's entries have formed. */
  readonly syncedTree?: BlobHash | undefined;
  /** The paths at which the directory may lack the version's change, each with the states that are no local change. */
  readonly unsettled?: ReadonlyMap<string, readonly string[]> | undefined;
  /** Whether a later checkout without `update` has not finished. */
  readonly isInterrupted?: boolean | undefined;
}

interface StoredDetails {
  readonly tree?: string | undefined;
  readonly syncedTree?: string | undefined;
  readonly unsettled?: readonly (readonly [string, readonly string[]])[] | undefined;
  readonly isInterrupted?: boolean | undefined;
}

interface DirectoryOrigin {
  /** Whether the last checkout has left entries of its tree out. */
  readonly isPartial: boolean;
  /** The names that have since got the directory's content. It is complete for them. */
  readonly completeFor?: readonly string[] | undefined;
  /** The most recent comes last. */
  readonly versions: readonly (readonly [name: string, version: number, folder?: string, details?: StoredDetails])[];
}

const pathOf = (directory: string) => statCachePath(directory).replace(/memory$/, 'origin');

/** The version of the name that the directory is based on, by default that of its last checkout or sync. `directory` is a real path. */
export function baseVersionOf(directory: string, name?: string): BaseVersion | undefined {
  const found = readOrigin(directory).versions.findLast(([other]) => name === undefined || other === name);
  if (found === undefined) return undefined;
  const [foundName, version, folder = '', { tree, syncedTree, unsettled, isInterrupted } = {}] = found;
  const hashOf = (hex: string | undefined) => (hex ? toHash(new Uint8Array(Buffer.from(hex, 'hex'))) : undefined);
  const details = { tree: hashOf(tree), syncedTree: hashOf(syncedTree), unsettled: new Map(unsettled), isInterrupted };
  return { name: foundName, version, folder, ...details };
}

/** Whether the directory may lack entries of the name only because a checkout has left them out. */
export function isPartialFor(directory: string, name: string): boolean {
  const { isPartial, completeFor = [] } = readOrigin(directory);
  return isPartial && !completeFor.includes(name);
}

/** Returns whether the record was written. */
export function saveCheckoutOrigin(directory: string, base: Partial<BaseVersion>, isPartial: boolean): boolean {
  return save(directory, base, () => ({ isPartial }));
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
  { name, version, folder = '', tree, syncedTree, unsettled, isInterrupted }: Partial<BaseVersion>,
  partialOf: (before: DirectoryOrigin) => Omit<DirectoryOrigin, 'versions'>,
): boolean {
  const before = readOrigin(directory);
  const versions = before.versions.filter(([other]) => other !== name);
  const trees = { tree: tree && hashHex(tree), syncedTree: syncedTree && hashHex(syncedTree) };
  const details = { ...trees, unsettled: unsettled?.size ? [...unsettled] : undefined, isInterrupted };
  if (name !== undefined && version !== undefined) versions.push([name, version, folder, details]);
  const text = JSON.stringify({ ...partialOf(before), versions: versions.slice(-namesCountMax) });
  try {
    if (text !== JSON.stringify(before)) replacePrivateFile(pathOf(directory), text);
    return true;
  } catch {
    // The caches beside it report an unwritable directory.
    return false;
  }
}
