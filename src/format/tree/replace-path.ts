// Replaces or removes one path of a tree, with everything below it. The result is the tree that `buildTree` would build from all
// entries, but only the nodes around the path are read and written: node boundaries depend on paths alone, so the builder
// takes the other subtrees whole.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type NodeSink, TreeBuilder, type TreeRoot } from './build-tree.js';
import { missing, NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { checkItem, checkPath, comparePaths, isAtOrBelowPath, type TreeItem } from './tree-item.js';
import type { TreeNode } from './tree-node.js';
import { TreeOrder } from './tree-order.js';
import { TreeReader } from './tree-reader.js';

type Items = Iterable<TreeItem> | AsyncIterable<TreeItem>;

export interface ReplacedPath extends TreeRoot {
  /** The subtrees of the old tree that the new one has taken unread, and at no greater depth. */
  readonly keptNodes: readonly BlobHash[];
}

/** The entries from `start` up to `end` give way to `items`. */
interface Splice {
  readonly start: string;
  readonly end: string;
  readonly items: Items;
}

/** The new entry at the path itself, or those below it in order, or neither. All have their full paths. */
export interface NewContent {
  readonly item?: TreeItem | undefined;
  readonly below?: Items | undefined;
}

/**
 * Throws `invalid_argument` for an invalid path or entry, and `failed_precondition` if new content would be below a file or a
 * link. As in a directory, a parent that loses its last entry stays, and one that gets its first is no longer empty.
 */
export async function replacePath(
  nodes: { readonly read: NodeSource; readonly store: NodeSink },
  root: BlobHash,
  path: string,
  { item, below }: NewContent,
): Promise<ReplacedPath> {
  checkPath(path);
  const reader = await TreeReader.open(nodes.read, root);
  const isRemoval = item === undefined && below === undefined;
  const splices = [
    ...(await (isRemoval ? emptiedParent(reader, path) : filledParents(reader, path))),
    spliceAt(path, item),
    // '0' comes right after '/'.
    { start: `${path}/`, end: `${path}0`, items: below ?? [] },
  ];
  return new Splicer(nodes.read, nodes.store, splices).run(root);
}

function spliceAt(path: string, item: TreeItem | undefined): Splice {
  return { start: path, end: `${path}\0`, items: item === undefined ? [] : [item] };
}

async function filledParents(reader: TreeReader, path: string): Promise<Splice[]> {
  for (let end = path.indexOf('/'); end >= 0; end = path.indexOf('/', end + 1)) {
    const found = await reader.find(path.slice(0, end));
    if (found?.kind === 'directory') return [spliceAt(found.path, undefined)];
    if (found !== undefined) {
      const kind = found.kind === 'file' ? 'file' : 'symbolic link';
      throw new CairnError('failed_precondition', `${JSON.stringify(found.path)} is a ${kind}, not a folder`);
    }
  }
  return [];
}

async function emptiedParent(reader: TreeReader, path: string): Promise<Splice[]> {
  const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
  if (parent === '' || (await reader.items({ path }).next()).done) return [];
  // The second scan starts near the end of the path's own entries.
  for (const after of ['', `${path}/\u{10FFFF}`]) {
    for await (const item of reader.items({ path: parent, after })) {
      if (!isAtOrBelowPath(item.path, path)) return [];
      if (after === '' && item.path !== path) break;
    }
  }
  return [spliceAt(parent, { kind: 'directory', path: parent })];
}

class Splicer {
  readonly #loader: NodeLoader;
  readonly #builder: TreeBuilder;
  readonly #order = new TreeOrder();
  readonly #keptNodes: BlobHash[] = [];
  /** The splices whose items have not been added yet. */
  readonly #pending: Splice[];

  /** The splices are in order, and do not overlap. */
  constructor(
    read: NodeSource,
    store: NodeSink,
    private readonly splices: readonly Splice[],
  ) {
    this.#loader = new NodeLoader(read);
    this.#builder = new TreeBuilder(store);
    this.#pending = [...splices];
  }

  async run(root: BlobHash): Promise<ReplacedPath> {
    const { node } = await this.#loader.root(root);
    let height = 0;
    for (let first = node; first.kind === 'branch';) first = await this.#child(first, 0, undefined, ++height);
    await this.#visit(node, undefined, 0, height);
    await this.#addPending(undefined);
    const built = await this.#builder.finish();
    // A foreign tree may have leaves at any depth, so only a walk shows that a higher tree is within the limit.
    return { keptNodes: this.#builder.height > height ? [] : this.#keptNodes, ...built };
  }

  /** All paths of the node sort before `bound`. */
  async #visit(node: TreeNode, bound: string | undefined, depth: number, height: number): Promise<void> {
    if (node.kind === 'leaf') {
      for (const item of node.items) {
        await this.#addPending(item.path);
        if (!this.splices.some((splice) => covers(splice, item.path, item.path))) await this.#add(item);
      }
      return;
    }
    for (const [index, part] of node.parts.entries()) {
      const [first, next] = [part.firstPath, node.parts[index + 1]?.firstPath ?? bound];
      await this.#addPending(first);
      // The last subtree is always read, so that the builder ends with an entry.
      if (next !== undefined && this.splices.some((splice) => covers(splice, first, next))) continue;
      const isApart = next !== undefined && this.splices.every((splice) => isApartFrom(splice, first, next));
      if (isApart && height > 0 && (await this.#builder.addSubtree(part, height - 1)))
        this.#keptNodes.push(part.node.hash);
      else await this.#visit(await this.#child(node, index, next, depth + 1), next, depth + 1, height - 1);
    }
  }

  async #child(parent: TreeNode & { kind: 'branch' }, index: number, bound: string | undefined, depth: number) {
    const part = parent.parts[index]!;
    const child = await this.#loader.child(part, bound, depth);
    if (child === undefined) throw missing(part.node.hash);
    return child.node;
  }

  /** Adds the items of the splices that start at or before the path, or of all. */
  async #addPending(path: string | undefined): Promise<void> {
    while (this.#pending.length > 0 && (path === undefined || comparePaths(this.#pending[0]!.start, path) <= 0)) {
      for await (const item of this.#pending.shift()!.items) {
        checkItem(item);
        await this.#add(item);
      }
    }
  }

  #add(item: TreeItem): Promise<void> | undefined {
    this.#order.check(item);
    return this.#builder.addItem(item);
  }
}

/** Both bounds are inclusive, here and below. */
function covers({ start, end }: Splice, first: string, last: string): boolean {
  return comparePaths(start, first) <= 0 && comparePaths(last, end) < 0;
}

function isApartFrom({ start, end }: Splice, first: string, last: string): boolean {
  return comparePaths(last, start) < 0 || comparePaths(end, first) <= 0;
}
