// Reads and validates a whole tree before a checkout, so that an invalid tree changes nothing on disk.

import { type BlobHash, hashHex } from '../../base/digest.js';
import { mib } from '../../base/units.js';
import { type NodeSource, TreeReader } from '../../format/tree/tree-reader.js';

/** Bytes of tree nodes that a checkout caches between validating the tree and writing its files. */
const rememberedNodesBytesMax = 64 * mib;

export async function openValidTree(source: NodeSource, tree: BlobHash, name?: string): Promise<TreeReader> {
  const reader = await TreeReader.open(withNodeCache(source), tree, name);
  for await (const _ of reader.items());
  return reader;
}

/** Caches tree nodes in memory, up to a limit, so that they are fetched only once. */
function withNodeCache(source: NodeSource): NodeSource {
  const nodes = new Map<string, Uint8Array>();
  let bytes = 0;
  return async (hash) => {
    const name = hashHex(hash);
    const node = nodes.get(name) ?? (await source(hash));
    if (node !== undefined && !nodes.has(name) && bytes + node.length <= rememberedNodesBytesMax) {
      nodes.set(name, node);
      bytes += node.length;
    }
    return node;
  };
}
