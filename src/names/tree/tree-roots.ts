// GC roots of named trees: each version references its nodes and file contents.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { diffTrees } from '../../format/tree/diff-trees.js';
import { type NodeSource, nodesOf } from '../../format/tree/node-source.js';
import { treeBlobs } from '../../format/tree/tree-blobs.js';
import type { TreeNode } from '../../format/tree/tree-node.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { Marks, Referrer, RootKind } from '../../store/gc/root.js';
import { decodeVersion, treeNameKeys } from './tree-name-rows.js';

const prefix = Buffer.from(treeNameKeys.allVersions()).toString();

export function treeRoots(store: Pick<BlobStore, 'open'>): RootKind {
  return {
    prefix,
    groupOf: (key) => key.slice(0, key.lastIndexOf('/') + 1),
    nodeOf: ({ value }) => decodeVersion(value).tree,
    holder({ value }) {
      const { name } = decodeVersion(value);
      return { kind: 'tree', id: name, name: async () => name };
    },
    root({ value }) {
      const { name, version, tree } = decodeVersion(value);
      return {
        mark: treeReferrer(store, tree).mark,
        async label(blob) {
          const path = await pathOf(yieldingNodeSource(store), tree, blob);
          return { kind: 'tree', name, version: `${version}`, item: path };
        },
      };
    },
  };
}

export interface ReleasedTree {
  readonly tree: BlobHash;
  /** The tree of a version that outlives this one, or is removed with it. That version releases the blobs that they share. */
  readonly heir?: BlobHash | undefined;
}

/** Marks the blobs that may be garbage without these trees. It is no root, because it omits others. */
export function releasedTrees(store: Pick<BlobStore, 'open'>, trees: readonly ReleasedTree[]): Referrer {
  return {
    async mark(marks) {
      let isWhole = true;
      for (const { tree, heir } of trees) {
        if (heir !== undefined && (await markDifference(store, tree, heir, marks))) continue;
        isWhole = (await treeReferrer(store, tree).mark(marks)) && isWhole;
      }
      return isWhole;
    },
  };
}

/** Marks the files that `heir` lacks, and the nodes in which the trees differ. Returns false if one is unreadable. */
async function markDifference(
  store: Pick<BlobStore, 'open'>,
  tree: BlobHash,
  heir: BlobHash,
  marks: Marks,
): Promise<boolean> {
  const read = yieldingNodeSource(store);
  const marking: NodeSource = (node) => {
    marks.add(node);
    return read(node);
  };
  try {
    for await (const { before } of diffTrees(marking, tree, heir))
      if (before?.kind === 'file') marks.add(before.digest.hash, before.digest.size);
    return true;
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return false;
  }
}

export function treeReferrer(store: Pick<BlobStore, 'open'>, tree: BlobHash): Referrer {
  return {
    async mark(marks) {
      if (!marks.enter(tree)) return true;
      const enters = (node: BlobHash) => marks.enter(node);
      const link = (hash: BlobHash, node: TreeNode) => marks.link?.(hash, childrenOf(node), contentsOf(node));
      let isWhole = true;
      try {
        for await (const { missingNodes, files } of treeBlobs(yieldingNodeSource(store), tree, enters, link)) {
          for (const { hash, size } of files) marks.add(hash, size);
          if (missingNodes.length > 0) isWhole = false;
        }
      } catch (error) {
        if (!isUnreadable(error)) throw error;
        isWhole = false;
      }
      return isWhole;
    },
  };
}

function childrenOf(node: TreeNode): BlobHash[] {
  return node.kind === 'branch' ? node.parts.map((part) => part.node.hash) : [];
}

function contentsOf(node: TreeNode): BlobHash[] {
  return node.kind === 'leaf' ? node.items.filter((item) => item.kind === 'file').map(({ digest }) => digest.hash) : [];
}

/** Whether a node is missing or damaged. */
function isUnreadable(error: unknown): boolean {
  return ['not_found', 'invalid_argument', 'corrupt'].includes(errorCode(error));
}

/** Yields to the event loop before each node, since a node may have thousands of entries. */
function yieldingNodeSource(store: Pick<BlobStore, 'open'>): NodeSource {
  const read = nodesOf(store);
  return async (hash) => {
    await nextTurn();
    return read(hash);
  };
}

/** Finds the path of a file with this content. */
async function pathOf(source: NodeSource, tree: BlobHash, blob: BlobHash): Promise<string | undefined> {
  try {
    for await (const item of (await TreeReader.open(source, tree)).items()) {
      if (item.kind === 'file' && hashesEqual(item.digest.hash, blob)) return item.path;
    }
  } catch {
    // The tree is damaged. It still references the blob; only the path is unknown.
  }
  return undefined;
}
