// Gives a directory of release 0.11.0 its base. That release kept it in the user's cache, under the directory's path, where it may
// describe another machine's disk. So a file must still have the inode and the times that were recorded with it.

import { readFileSync, statSync } from 'node:fs';
import { hashHex } from '../../base/digest.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import { statFile } from '../local/file-stats.js';
import { type DirectoryBase, entryOf, findBase, saveBase } from './directory-base.js';
import { checkoutRecordPath, StatCache, statCachePath } from './stat-cache.js';

interface Origin {
  readonly isPartial: boolean;
  readonly versions: readonly (readonly [name: string, version: number, folder: string, details: Details])[];
}

interface Details {
  readonly tree?: string;
  readonly syncedTree?: string;
  readonly unsettled?: unknown;
  readonly isInterrupted?: boolean;
}

/** Like `findBase`. It also imports an old record, which it saves unless `isDryRun` is set. */
export async function openBase(directory: string, isDryRun: boolean): Promise<DirectoryBase | undefined> {
  const found = findBase(directory);
  if (found !== undefined && found.outer === undefined) return found;
  const imported = await importBase(directory).catch(() => undefined);
  if (imported === undefined) return found;
  const { entries, ...header } = imported;
  // A directory that cannot be written is imported again by each command.
  if (!isDryRun) await saveBase(directory, undefined, header, entries()).catch(() => {});
  return imported;
}

/** Rejects if a file is absent or damaged. */
async function importBase(directory: string): Promise<DirectoryBase | undefined> {
  const [syncFile, checkoutFile] = [statCachePath(directory), checkoutRecordPath(directory)];
  const { isPartial, versions } = JSON.parse(readFileSync(syncFile.replace(/memory$/, 'origin'), 'utf8')) as Origin;
  const [name, version, folder, { tree, syncedTree, unsettled, isInterrupted }] = versions.at(-1)!;
  if (isPartial || unsettled || isInterrupted) return undefined;
  const isSynced = syncedTree !== undefined;
  const checkedOutAt = statSync(checkoutFile, { throwIfNoEntry: false })?.mtimeMs;
  if (isSynced && (checkedOutAt ?? 0) > statSync(syncFile).mtimeMs) return undefined;
  const cache = StatCache.read(isSynced ? syncFile : checkoutFile, directory)!;
  const all = Array.from({ length: cache.count }, (_, index) => cache.entry(index).item);
  // What earlier checkouts had left follows an entry without a path.
  const end = all.findIndex(({ path }) => path === '');
  const items = end < 0 ? all : all.slice(0, end);
  const { buildTree } = await import('../../format/tree/build-tree.js');
  const placed = items.map((item) => inFolder(folder, item));
  const formed = isSynced ? (cache.tree ?? (await buildTree(placed, () => {})).digest.hash) : cache.storedTree!;
  if (hashHex(formed) !== (syncedTree ?? tree) || (!isSynced && cache.storedFolder !== folder)) return undefined;
  if (!items.some(({ path }, index) => isUntouched(cache, index, `${directory}/${path}`))) return undefined;
  const isCheckout = checkedOutAt !== undefined;
  return {
    name,
    version,
    tree,
    folder,
    isExact: tree !== undefined,
    isCheckout,
    isSynced,
    entries: () => items.map(entryOf),
  };
}

function isUntouched(cache: StatCache, index: number, path: string): boolean {
  try {
    return cache.isSameFile(index, statFile(path));
  } catch {
    return false;
  }
}
