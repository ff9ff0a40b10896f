// Lists the blobs that a tree references: its nodes and its files' contents. A missing node does not end the walk.

import { type BlobHash, type Digest, digestKey } from '../../base/digest.js';
import { NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { isPart, TreeCursor } from './tree-cursor.js';
import type { TreeNode } from './tree-node.js';
import { TreeOrder } from './tree-order.js';

/** Digests per batch that `treeBlobs` yields. */
export const treeBlobsBatchCountMax = 4096;

export interface TreeBlobs {
  /** Nodes that were read. */
  readonly nodes: readonly Digest[];
  /** Nodes that the source does not have. Their subtrees are unknown. */
  readonly missingNodes: readonly Digest[];
  /** File contents, deduplicated within the batch. Their existence is not checked. */
  readonly files: readonly Digest[];
}

/**
 * Yields all blobs of a tree, in batches of at most `treeBlobsBatchCountMax`. A blob may appear in several batches.
 * Skips each subtree below the root for which `enters` returns false. Throws `not_found` if the root is missing, and
 * `invalid_argument` if the tree is malformed. `onDecoded` gets each node that is read.
 */
export async function* treeBlobs(
  source: NodeSource,
  root: BlobHash,
  enters: (node: BlobHash) => boolean = () => true,
  onDecoded?: (hash: BlobHash, node: TreeNode) => void,
): AsyncGenerator<TreeBlobs> {
  const loader = new NodeLoader(source, onDecoded);
  const loaded = await loader.root(root);
  const cursor = new TreeCursor(loader, loaded);
  const order = new TreeOrder();
  let batch = new Batch();
  batch.nodes.push(loaded.digest);
  for (let here = cursor.peek(); here !== undefined; here = cursor.peek()) {
    if (isPart(here) && !enters(here.node.hash)) {
      cursor.pass();
    } else if (isPart(here)) {
      const found = await cursor.tryEnter();
      if (!found) cursor.pass();
      (found ? batch.nodes : batch.missingNodes).push(here.node);
    } else {
      order.check(here);
      if (here.kind === 'file') batch.addFile(here.digest);
      cursor.pass();
    }
    if (batch.count >= treeBlobsBatchCountMax) {
      yield batch.take();
      batch = new Batch();
    }
  }
  if (batch.count > 0) yield batch.take();
}

class Batch {
  readonly nodes: Digest[] = [];
  readonly missingNodes: Digest[] = [];
  readonly #files = new Map<string, Digest>();

  get count(): number {
    return this.nodes.length + this.missingNodes.length + this.#files.size;
  }

  /** A hash that appears with two sizes counts as two blobs, of which at most one exists. */
  addFile(digest: Digest): void {
    this.#files.set(digestKey(digest), digest);
  }

  take(): TreeBlobs {
    return { nodes: this.nodes, missingNodes: this.missingNodes, files: [...this.#files.values()] };
  }
}
