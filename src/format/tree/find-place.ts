// Finds what a path leads to in a tree. Links are followed as in a file system, for a
// limited number of steps. Wherever a link points, names are looked up only in the tree.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { FileItem, TreeItem } from './tree-item.js';
import type { TreeReader } from './tree-reader.js';

/** A file, or a directory given by the names that lead to it, none of which is a link. */
export type TreePlace = FileItem | { readonly kind: 'directory'; readonly names: readonly string[] };

/** Finds what `names` lead to from the root; undefined when there is nothing. `not_found` when links lead on for too long. */
export async function findPlace(reader: TreeReader, names: readonly string[]): Promise<TreePlace | undefined> {
  // Most paths have no link on their way.
  const direct = names.length > 0 ? await reader.find(names.join('/')) : undefined;
  if (direct?.kind === 'file') return direct;

  const directory: string[] = [];
  /** Names that are still to be followed, the next one last. */
  const ahead = [...names].reverse();
  for (let steps = 0; ahead.length > 0; steps++) {
    if (steps === limits.treePathStepsCountMax) throw new CairnError('not_found', 'too many links on the way');
    const name = ahead.pop()!;
    if (name === '' || name === '.') continue;
    if (name === '..') {
      directory.pop();
      continue;
    }
    const found = await lookUp(reader, [...directory, name].join('/'));
    if (found === undefined) return undefined;
    if (found.kind === 'file') return ahead.length === 0 ? found : undefined;
    if (found.kind === 'directory') directory.push(name);
    else ahead.push(...found.target.split('/').reverse());
  }
  return { kind: 'directory', names: directory };
}

/** The entry at a path. A directory that holds something has none, and gets one here. */
async function lookUp(reader: TreeReader, path: string): Promise<TreeItem | undefined> {
  for await (const item of reader.items({ path })) return item.path === path ? item : { kind: 'directory', path };
  return undefined;
}
