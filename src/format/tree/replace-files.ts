// Replaces the contents of files in a tree by path copying. Node boundaries do not depend on contents, so the result
// is the tree that `buildTree` would build.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { digestBlob } from '../../lib/blake3/hasher.js';
import { type NodeSink, partOf } from './build-tree.js';
import { NodeLoader } from './node-loader.js';
import type { NodeSource } from './node-source.js';
import { countUpTo } from './tree-cursor.js';
import type { FileItem } from './tree-item.js';
import { encodeNode, type TreePart } from './tree-node.js';

/** Returns the new root. The tree must be valid. Throws `not_found` if a file or a node is missing. */
export async function replaceFiles(
  nodes: { readonly read: NodeSource; readonly store: NodeSink },
  root: BlobHash,
  files: readonly FileItem[],
): Promise<TreePart> {
  const { node } = await new NodeLoader(nodes.read).root(root);
  const items = node.kind === 'leaf' ? [...node.items] : [];
  const parts = node.kind === 'branch' ? [...node.parts] : [];
  const byPart = new Map<number, FileItem[]>();
  for (const file of files) {
    const index =
      node.kind === 'leaf'
        ? items.findIndex(({ kind, path }) => kind === 'file' && path === file.path)
        : countUpTo(parts, ({ firstPath }) => firstPath, file.path) - 1;
    if (index < 0) throw new CairnError('not_found', `the tree has no file ${JSON.stringify(file.path)}`);
    if (node.kind === 'leaf') items[index] = file;
    else byPart.set(index, [...(byPart.get(index) ?? []), file]);
  }
  for (const [index, below] of byPart) parts[index] = await replaceFiles(nodes, parts[index]!.node.hash, below);
  const bytes = encodeNode(node.kind === 'leaf' ? { kind: 'leaf', items } : { kind: 'branch', parts });
  const part = partOf(digestBlob(bytes), items, parts);
  await nodes.store(part.node, bytes);
  return part;
}
