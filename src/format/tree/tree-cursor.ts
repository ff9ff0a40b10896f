// A cursor over a tree in path order. It points at either an entry or an unread subtree (a `TreePart`), which the
// caller may enter or skip.

import { assert } from '../../base/errors.js';
import { type LoadedNode, missing, type NodeLoader } from './node-loader.js';
import { comparePaths, type TreeItem } from './tree-item.js';
import type { TreeNode, TreePart } from './tree-node.js';

interface Frame {
  readonly node: TreeNode;
  /** Exclusive upper bound of the paths in the node. */
  readonly bound: string | undefined;
  index: number;
}

export class TreeCursor {
  readonly #loader: NodeLoader;
  readonly #after: string | undefined;
  /** The stack of open nodes, root first. */
  readonly #frames: Frame[] = [];

  /** Starts after the path `after`. A subtree that straddles this path is returned whole. */
  constructor(loader: NodeLoader, root: LoadedNode, after?: string) {
    this.#loader = loader;
    this.#after = after;
    this.#push(root.node, undefined);
  }

  /** Returns the current entry or subtree, or undefined at the end. */
  peek(): TreeItem | TreePart | undefined {
    for (;;) {
      const frame = this.#frames.at(-1);
      if (frame === undefined) return undefined;
      const here = frame.node.kind === 'leaf' ? frame.node.items[frame.index] : frame.node.parts[frame.index];
      if (here !== undefined) return here;
      this.#frames.pop();
    }
  }

  /** Skips the current entry or subtree. */
  pass(): void {
    this.#frames.at(-1)!.index++;
  }

  /** Enters the current subtree. Returns false without moving if its node is missing. */
  async tryEnter(): Promise<boolean> {
    const { node, index, bound } = this.#frames.at(-1)!;
    assert(node.kind === 'branch', 'only a branch has subtrees');
    const end = node.parts[index + 1]?.firstPath ?? bound;
    const child = await this.#loader.child(node.parts[index]!, end, this.#frames.length);
    if (child === undefined) return false;
    this.pass();
    this.#push(child.node, end);
    return true;
  }

  /** Like `tryEnter`, but fails with `corrupt` when the node is missing. */
  async enter(part: TreePart): Promise<void> {
    if (!(await this.tryEnter())) throw missing(part.node.hash);
  }

  #push(node: TreeNode, bound: string | undefined): void {
    this.#frames.push({ node, bound, index: this.#after === undefined ? 0 : firstAfter(node, this.#after) });
  }
}

export function isPart(entry: TreeItem | TreePart): entry is TreePart {
  return 'node' in entry;
}

/** Returns the index of the first entry after the path, or of the first subtree that may contain one. */
function firstAfter(node: TreeNode, path: string): number {
  if (node.kind === 'leaf') return countUpTo(node.items, (item) => item.path, path);
  return Math.max(0, countUpTo(node.parts, (part) => part.firstPath, path) - 1);
}

/** Binary search: counts the sorted elements whose path is at most `path`. */
export function countUpTo<T>(sorted: readonly T[], pathOf: (element: T) => string, path: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (comparePaths(pathOf(sorted[middle]!), path) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
