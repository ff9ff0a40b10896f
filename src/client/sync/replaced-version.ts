// The version that a named sync replaces: whether the directory is based on it, and what the new one drops of it.

import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { diffTrees } from '../../format/tree/diff-trees.js';
import { treeSource } from '../blobs/tree-source.js';
import type { NamedTree } from '../services/named-tree-client.js';
import { readOrigin } from './directory-origin.js';
import { isGone } from './kept-entries.js';
import type { SyncDeps } from './sync-run.js';

const removedPathsCountMax = 1000;

export interface RemovedEntries {
  /** The entries of the name's previous version that the new one lacks. */
  readonly removed: number;
  /** The first 1,000 of them. */
  readonly removedPaths: readonly string[];
}

export const nothingRemoved: RemovedEntries = { removed: 0, removedPaths: [] };

type Deps = Pick<SyncDeps, 'client' | 'signal' | 'directory' | 'onWarning' | 'expectedVersion'>;

/**
 * Undefined for a new name, and for a caller that may only write. Throws `failed_precondition` unless it is the expected
 * version, which the server checks again when the name is set.
 */
export async function latestVersion(
  { client, signal, expectedVersion }: Deps,
  name: string,
): Promise<NamedTree | undefined> {
  let latest: NamedTree | undefined;
  try {
    latest = await (await client.namedTrees()).find(name, { signal });
  } catch (error) {
    if (errorCode(error) === 'permission_denied') return undefined;
    if (errorCode(error) !== 'not_found') throw error;
  }
  if (expectedVersion === undefined || expectedVersion === (latest?.version ?? 0)) return latest;
  const is = latest === undefined ? 'the name does not exist' : `it is ${latest.version}`;
  throw new CairnError(
    'failed_precondition',
    `the newest version of ${JSON.stringify(name)} is not ${expectedVersion}: ${is}`,
  );
}

export function warnOfLostWork({ directory, onWarning }: Deps, { name, version }: NamedTree): void {
  const { isPartial, versions } = readOrigin(directory);
  const base = new Map(versions).get(name) ?? version;
  if (isPartial) {
    onWarning(
      name,
      `the directory is a partial checkout, so what it lacks is not carried over from ${name}@${version}`,
    );
  }
  if (base < version) {
    onWarning(
      name,
      `${name} has moved from version ${base} to ${version} since this directory's last checkout or sync, and those changes are not carried over; --if-version ${base} refuses such a sync`,
    );
  }
}

/** The new version is stored by now, so a failure is only a warning. */
export async function removedEntries(deps: Deps, replaced: NamedTree, tree: BlobHash): Promise<RemovedEntries> {
  const { client, signal, directory, onWarning } = deps;
  const removedPaths: string[] = [];
  let removed = 0;
  try {
    for await (const { before, after } of diffTrees(treeSource(client, signal), replaced.tree, tree)) {
      if (before === undefined || after !== undefined) continue;
      // An empty directory loses its entry when it gets a file.
      if (before.kind === 'directory' && !isGone(`${directory}/${before.path}`)) continue;
      if (++removed <= removedPathsCountMax) removedPaths.push(before.path);
    }
  } catch (error) {
    if (!(error instanceof CairnError) || signal.aborted) throw error;
    onWarning(replaced.name, `cannot list what was removed since version ${replaced.version}: ${error.message}`);
  }
  return { removed, removedPaths };
}
