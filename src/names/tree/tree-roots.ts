// GC roots of named trees: each version references its nodes and file contents.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type NodeSource, nodesOf } from '../../format/tree/node-source.js';
import { treeBlobs } from '../../format/tree/tree-blobs.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { Referrer, RootKind } from '../../store/gc/root.js';
import { decodeVersion, treeNameKeys } from './tree-name-rows.js';

const prefix = Buffer.from(treeNameKeys.allVersions()).toString();

export function treeRoots(store: Pick<BlobStore, 'open'>): RootKind {
  return {
    prefix,
    groupOf: (key) => key.slice(0, key.lastIndexOf('/') + 1),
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

export function treesReferrer(store: Pick<BlobStore, 'open'>, trees: readonly BlobHash[]): Referrer {
  return {
    async mark(marks) {
      let isWhole = true;
      for (const tree of trees) isWhole = (await treeReferrer(store, tree).mark(marks)) && isWhole;
      return isWhole;
    },
  };
}

export function treeReferrer(store: Pick<BlobStore, 'open'>, tree: BlobHash): Referrer {
  return {
    async mark(marks) {
      if (!marks.enter(tree)) return true;
      let isWhole = true;
      try {
        for await (const { missingNodes, files } of treeBlobs(yieldingNodeSource(store), tree, (node) =>
          marks.enter(node),
        )) {
          for (const { hash, size } of files) marks.add(hash, size);
          if (missingNodes.length > 0) isWhole = false;
        }
      } catch (error) {
        // The root is missing, or a node is damaged.
        if (!['not_found', 'invalid_argument', 'corrupt'].includes(errorCode(error))) throw error;
        isWhole = false;
      }
      return isWhole;
    },
  };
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
