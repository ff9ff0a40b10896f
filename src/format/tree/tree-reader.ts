// Reads a whole tree, a subdirectory or one entry. Each node is validated against its parent, and each entry against
// the previous ones, so an untrusted tree either yields only well-formed entries or fails with `invalid_argument`.
// Subtrees that are not read are not validated.

import type { BlobHash } from '../../base/digest.js';
import { rethrowAsLost } from '../../base/errors.js';
import { type LoadedNode, missing, NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { countUpTo, isPart, TreeCursor } from './tree-cursor.js';
import { comparePaths, type TreeItem } from './tree-item.js';
import type { TreePart } from './tree-node.js';
import { TreeOrder } from './tree-order.js';

export type { NodeSource } from './node-source.js';

export interface ItemsOptions {
  /** Only the entry at this path and those under it. Absent or empty for all. */
  readonly path?: string | undefined;
  /** Only entries whose path sorts after this one. */
  readonly after?: string | undefined;
  /** Called in place of an error for a missing node, whose entries are then skipped. Needs `after` if there is a `path`. */
  readonly onMissing?: ((part: TreePart) => void) | undefined;
}

export class TreeReader {
  readonly itemCount: number;
  /** Total size of the files, counting duplicates each time. */
  readonly fileBytes: number;
  readonly #loader: NodeLoader;
  readonly #root: LoadedNode;

  private constructor(loader: NodeLoader, root: LoadedNode) {
    this.#loader = loader;
    this.#root = root;
    this.itemCount = root.itemCount;
    this.fileBytes = root.fileBytes;
  }

  /**
   * Throws `invalid_argument` if the root is not a tree node. A missing root is `not_found`, or `corrupt` if the caller
   * passes the `name` that references it.
   */
  static async open(source: NodeSource, root: BlobHash, name?: string): Promise<TreeReader> {
    const loader = new NodeLoader(source);
    try {
      return new TreeReader(loader, await loader.root(root));
    } catch (error) {
      if (name === undefined) throw error;
      return rethrowAsLost(error, `the tree ${JSON.stringify(name)}`);
    }
  }

  /**
   * Yields entries in path order, reading only the nodes that it needs. Throws `corrupt` for a missing node and
   * `invalid_argument` for a malformed tree; entries yielded before that are valid.
   */
  async *items({ path = '', after = '', onMissing }: ItemsOptions = {}): AsyncGenerator<TreeItem> {
    const order = new TreeOrder();
    if (path === '') {
      yield* this.#between(after, undefined, order, onMissing);
      return;
    }
    if (comparePaths(path, after) > 0) {
      const item = await this.find(path);
      if (item !== undefined) {
        order.check(item);
        yield item;
      }
    }
    // '0' comes right after '/'.
    const below = `${path}/`;
    yield* this.#between(comparePaths(below, after) > 0 ? below : after, `${path}0`, order, onMissing);
  }

  async *#between(
    after: string,
    end: string | undefined,
    order: TreeOrder,
    onMissing: ItemsOptions['onMissing'],
  ): AsyncGenerator<TreeItem> {
    const cursor = new TreeCursor(this.#loader, this.#root, after);
    for (let here = cursor.peek(); here !== undefined; here = cursor.peek()) {
      const path = isPart(here) ? here.firstPath : here.path;
      if (end !== undefined && comparePaths(path, end) >= 0) return;
      if (isPart(here)) {
        if (await cursor.tryEnter()) continue;
        if (onMissing === undefined) throw missing(here.node.hash);
        onMissing(here);
        cursor.pass();
      } else {
        order.check(here);
        yield here;
        cursor.pass();
      }
    }
  }

  /** Returns the entry at exactly this path. A non-empty directory has none. Throws as `items` does. */
  async find(path: string): Promise<TreeItem | undefined> {
    let { node } = this.#root;
    let bound: string | undefined;
    for (let level = 1; node.kind === 'branch'; level++) {
      const index = countUpTo(node.parts, (part) => part.firstPath, path) - 1;
      const part = node.parts[index];
      if (part === undefined) return undefined;
      bound = node.parts[index + 1]?.firstPath ?? bound;
      const child = await this.#loader.child(part, bound, level);
      if (child === undefined) throw missing(part.node.hash);
      node = child.node;
    }
    const item = node.items[countUpTo(node.items, (one) => one.path, path) - 1];
    return item?.path === path ? item : undefined;
  }
}
