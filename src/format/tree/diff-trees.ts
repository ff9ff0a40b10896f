// Diffs two trees by merging them in path order. Shared subtrees are skipped, so the cost is proportional to the
// difference and not to the size of the trees.

import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { isPart, TreeCursor } from './tree-cursor.js';
import { comparePaths, type FileItem, type TreeItem } from './tree-item.js';
import type { TreePart } from './tree-node.js';
import { TreeReader } from './tree-reader.js';

/** A path at which the trees differ; at least one side is defined. Times are compared only if both sides have one. */
export interface TreeChange {
  readonly before: TreeItem | undefined;
  readonly after: TreeItem | undefined;
}

/**
 * Yields the changes at paths after `from`, in path order. A file that became a directory gives one change for its own
 * path and one for each entry under it. Shared nodes are neither read nor validated. Throws as `TreeReader` does.
 */
export async function* diffTrees(
  source: NodeSource,
  before: BlobHash,
  after: BlobHash,
  from = '',
): AsyncGenerator<TreeChange> {
  if (hashesEqual(before, after)) return;
  const loader = new NodeLoader(source);
  const left = new TreeCursor(loader, await loader.root(before), from);
  const right = new TreeCursor(loader, await loader.root(after), from);
  for (;;) {
    const [old, now] = [left.peek(), right.peek()];
    if (old === undefined && now === undefined) return;
    const order = compareEntries(old, now);
    // Advance the side with the smaller path, descending into subtrees, until both are at the same path.
    if (order < 0) {
      if (isPart(old!)) await left.enter(old);
      else {
        yield { before: old, after: undefined };
        left.pass();
      }
    } else if (order > 0) {
      if (isPart(now!)) await right.enter(now);
      else {
        yield { before: undefined, after: now };
        right.pass();
      }
    } else if (isPart(old!) || isPart(now!)) {
      if (isPart(old!) && isPart(now!) && hashesEqual(old.node.hash, now.node.hash)) {
        left.pass();
        right.pass();
      } else if (size(old!) >= size(now!)) await left.enter(old as TreePart);
      else await right.enter(now as TreePart);
    } else {
      if (!itemsEqual(old!, now!)) yield { before: old, after: now };
      left.pass();
      right.pass();
    }
  }
}

/** Compares by first path. The end of a tree sorts last. */
function compareEntries(a: TreeItem | TreePart | undefined, b: TreeItem | TreePart | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return comparePaths(isPart(a) ? a.firstPath : a.path, isPart(b) ? b.firstPath : b.path);
}

/** The entry count of a subtree. A single entry counts as 0, so that it is smaller than any subtree. */
function size(entry: TreeItem | TreePart): number {
  return isPart(entry) ? entry.itemCount : 0;
}

/** Whether two files have different times. False when a tree does not keep times. */
export function timesDiffer(a: FileItem, b: FileItem): boolean {
  return a.modifiedAt !== undefined && b.modifiedAt !== undefined && a.modifiedAt !== b.modifiedAt;
}

function itemsEqual(a: TreeItem, b: TreeItem): boolean {
  if (a.kind === 'file' && b.kind === 'file') {
    const sameBytes = a.digest.size === b.digest.size && hashesEqual(a.digest.hash, b.digest.hash);
    return sameBytes && a.executable === b.executable && a.readonly === b.readonly && !timesDiffer(a, b);
  }
  if (a.kind === 'symlink' && b.kind === 'symlink') return a.target === b.target;
  return a.kind === b.kind;
}

/** Like `diffTrees`, for the changes at and below one path. An empty path stands for the whole trees. */
export async function* diffPath(
  source: NodeSource,
  before: BlobHash,
  after: BlobHash,
  path: string,
): AsyncGenerator<TreeChange> {
  if (path === '') return yield* diffTrees(source, before, after);
  if (hashesEqual(before, after)) return;
  const find = async (tree: BlobHash) => (await TreeReader.open(source, tree)).find(path);
  const [old, now] = await Promise.all([find(before), find(after)]);
  if (old && now ? !itemsEqual(old, now) : old !== now) yield { before: old, after: now };
  for await (const change of diffTrees(source, before, after, `${path}/`)) {
    if (!(change.before ?? change.after)!.path.startsWith(`${path}/`)) return;
    yield change;
  }
}
