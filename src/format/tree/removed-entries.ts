// What a new version of a tree drops of the one before.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { diffPath } from './diff-trees.js';
import type { NodeSource } from './node-source.js';
import { TreeReader } from './tree-reader.js';

const removedPathsCountMax = 1000;

export interface RemovedEntries {
  /** The entries of the name's previous version that the new one lacks. */
  readonly removed: number;
  /** The first 1,000 of them. */
  readonly removedPaths: readonly string[];
}

export const nothingRemoved: RemovedEntries = { removed: 0, removedPaths: [] };

/** Counts only at and below `path`, unless that is empty. Throws as `diffTrees` does. */
export async function removedEntries(
  source: NodeSource,
  older: BlobHash,
  newer: BlobHash,
  path = '',
): Promise<RemovedEntries> {
  const removedPaths: string[] = [];
  let removed = 0;
  let reader: TreeReader | undefined;
  for await (const { before, after } of diffPath(source, older, newer, path)) {
    if (before === undefined || (after !== undefined && after.kind !== 'directory')) continue;
    if (before.kind === 'directory') {
      // An empty directory loses its entry when it gets a file.
      reader ??= await TreeReader.open(source, newer);
      if (!(await reader.items({ path: before.path }).next()).done) continue;
    }
    if (++removed <= removedPathsCountMax) removedPaths.push(before.path);
  }
  return { removed, removedPaths };
}

/** Throws `failed_precondition` with the reason `too_many_removed`. */
export function refuseRemovals({ removed, removedPaths }: RemovedEntries, countMax = Infinity): void {
  if (removed <= countMax) return;
  const entries = removed === 1 ? '1 entry' : `${removed} entries`;
  const message = `the new version would remove ${entries}, such as ${JSON.stringify(removedPaths[0])}, and at most ${countMax} may go`;
  throw new CairnError('failed_precondition', message, { reason: 'too_many_removed' });
}
