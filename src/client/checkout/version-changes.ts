// Finds the paths at which a tree differs from what a directory is based on. The base is the directory's version, from the
// server or else from the local records, except at the paths that an earlier checkout has left unsettled.

import type { BlobHash } from '../../base/digest.js';
import { hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { buildTree } from '../../format/tree/build-tree.js';
import { diffPath } from '../../format/tree/diff-trees.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { isDenied } from '../blobs/negotiate.js';
import type { DirectoryClient } from '../directory-client.js';
import type { BaseVersion } from '../sync/directory-origin.js';
import { StatCache, statCachePath } from '../sync/stat-cache.js';
import { type CheckoutRecord, contentOf, itemsOf } from './checkout-record.js';
import { leadsOutside, type ValidTree } from './open-valid-tree.js';

/** The state of a path that has no entry. */
export const absent = '';

/** For each path, the states that it may have without a local change. */
export type Changes = Map<string, readonly string[]>;

export interface ChangesDeps {
  readonly client: DirectoryClient;
  readonly signal: AbortSignal;
  /** A real path. */
  readonly directory: string;
  readonly tree: BlobHash;
  readonly reader: ValidTree;
  readonly record: CheckoutRecord;
}

/** A string that identifies an entry by its content and mode. */
export function stateOf(item: TreeItem | undefined): string {
  if (item === undefined || leadsOutside(item)) return absent;
  return item.kind === 'file' ? contentOf(item) + modeOf(item) : contentOf(item);
}

export function modeOf({ executable, readonly }: { readonly executable: boolean; readonly readonly: boolean }): string {
  return `${executable ? ' executable' : ''}${readonly ? ' readonly' : ''}`;
}

/**
 * Whether the name has lost the version other than by a prune of old ones: by a restore, or a removal of the latest version or
 * of the name. The directory may then have the only copy of what the name lacks.
 */
export async function hasDiverged(
  { client, signal }: ChangesDeps,
  { name, version, tree }: BaseVersion,
): Promise<boolean> {
  const find = async (text: string) =>
    (await client.namedTrees()).find(text, { signal }).catch((error: unknown) => {
      if (errorCode(error) !== 'not_found') throw error;
    });
  const same = await find(`${name}@${version}`);
  if (same === undefined) return ((await find(name))?.version ?? 0) < version;
  return tree !== undefined && !hashesEqual(same.tree, tree);
}

/** Undefined if nothing has the version's entries any more. */
export async function changesSince(deps: ChangesDeps, base: BaseVersion): Promise<Changes | undefined> {
  let changes = await changesOnServer(deps, base);
  if (changes === undefined) {
    const items = await recordedItems(deps, base);
    if (items === undefined) return undefined;
    changes = await changesFrom(items, deps.reader);
  }
  for (const [path, states] of base.unsettled ?? []) changes.set(path, states);
  return changes;
}

export async function changesFrom(items: readonly TreeItem[], reader: ValidTree): Promise<Changes> {
  const changes: Changes = new Map(items.map((item) => [item.path, [stateOf(item)]]));
  for await (const item of reader.items()) {
    const states = changes.get(item.path);
    if (states === undefined) changes.set(item.path, [absent]);
    else if (states[0] === stateOf(item)) changes.delete(item.path);
  }
  return changes;
}

async function changesOnServer(
  { client, signal, tree, reader }: ChangesDeps,
  { name, version, folder, tree: known }: BaseVersion,
): Promise<Changes | undefined> {
  const changes: Changes = new Map();
  try {
    const old = known ?? (await (await client.namedTrees()).find(`${name}@${version}`, { signal })).tree;
    for await (const { before, after } of diffPath(reader.nodes, old, tree, folder)) {
      const path = (before ?? after)!.path.slice(folder === '' ? 0 : folder.length + 1);
      if (path !== '') changes.set(path, [stateOf(before && { ...before, path })]);
    }
    return changes;
  } catch (error) {
    // The blobs of a removed version are not public any more.
    if (['not_found', 'corrupt'].includes(errorCode(error)) || isDenied(error)) return undefined;
    throw error;
  }
}

async function recordedItems(
  { directory, record }: ChangesDeps,
  { tree, folder, syncedTree }: BaseVersion,
): Promise<readonly TreeItem[] | undefined> {
  const checkedOut = tree && record.itemsOfLast(tree, folder);
  if (checkedOut !== undefined || syncedTree === undefined) return checkedOut;
  const memory = StatCache.read(statCachePath(directory), directory);
  const items = itemsOf(memory);
  // A later sync, even a refused one, may have replaced the entries.
  const placed = items.map((item) => inFolder(folder, item));
  const formed = memory?.tree ?? (await buildTree(placed, () => {}).catch(() => undefined))?.digest.hash;
  return formed !== undefined && hashesEqual(formed, syncedTree) ? items : undefined;
}
