// Resolves a path in a tree. Symbolic links are followed as in a file system, for a limited number of steps, and can
// never lead outside the tree.

import { CairnError } from '../../base/errors.js';
import type { FileItem, TreeItem } from './tree-item.js';
import type { TreeReader } from './tree-reader.js';

/** Name lookups to resolve one path in a tree, including those for symbolic links. */
export const treePathStepsCountMax = 1024;

/** A file, or a directory given by its path components, none of which is a link. */
export type ResolvedPath = FileItem | { readonly kind: 'directory'; readonly names: readonly string[] };

/**
 * Resolves path components from the root; undefined if nothing is there. If a component does not exist, `onMissing` first gets the
 * whole path to which the links have led. Throws `not_found` after too many links.
 */
export async function resolvePath(
  reader: TreeReader,
  names: readonly string[],
  onMissing?: (path: string) => void,
): Promise<ResolvedPath | undefined> {
  // Fast path: most paths contain no link.
  const direct = names.length > 0 ? await reader.find(names.join('/')) : undefined;
  if (direct?.kind === 'file') return direct;

  const directory: string[] = [];
  /** A stack of the components still to resolve. */
  const ahead = [...names].reverse();
  for (let steps = 0; ahead.length > 0; steps++) {
    if (steps === treePathStepsCountMax) throw new CairnError('not_found', 'too many levels of symbolic links');
    const name = ahead.pop()!;
    if (name === '' || name === '.') continue;
    if (name === '..') {
      directory.pop();
      continue;
    }
    const found = await lookUp(reader, [...directory, name].join('/'));
    if (found === undefined) return void onMissing?.([...directory, name, ...ahead.reverse()].join('/'));
    if (found.kind === 'file') return ahead.length === 0 ? found : undefined;
    if (found.kind === 'directory') directory.push(name);
    else ahead.push(...found.target.split('/').reverse());
  }
  return { kind: 'directory', names: directory };
}

/** Returns the entry at a path. A non-empty directory has no entry in the tree, so one is synthesized. */
async function lookUp(reader: TreeReader, path: string): Promise<TreeItem | undefined> {
  for await (const item of reader.items({ path })) return item.path === path ? item : { kind: 'directory', path };
  return undefined;
}
