// Finds where two trees differ. It merges both in order of path and skips the nodes
// they share, so that the work grows with the difference, not with the trees.

import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { isPart, TreeCursor } from './tree-cursor.js';
import { comparePaths, type FileItem, type TreeItem } from './tree-item.js';
import type { TreePart } from './tree-node.js';

/** A path at which two trees differ; at least one side is defined. Times count only where both trees have them. */
export interface TreeChange {
  readonly before: TreeItem | undefined;
  readonly after: TreeItem | undefined;
}

/**
 * Yields changes in order of path, only those at paths after `from`. A file that became a directory is a change at its own
 * path and one for each entry below. Nodes that both trees share are neither read nor checked. Fails as `TreeReader` does.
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
    // The side that is behind moves on, into parts, until both sides are at the same path.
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

/** By first paths; the end of a tree comes after everything. */
function compareEntries(a: TreeItem | TreePart | undefined, b: TreeItem | TreePart | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return comparePaths(isPart(a) ? a.firstPath : a.path, isPart(b) ? b.firstPath : b.path);
}

/** Entries in a part; an entry by itself is smaller than any part. */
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
