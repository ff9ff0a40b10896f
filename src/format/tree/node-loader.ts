// Loads tree nodes through an LRU cache, and validates each against its parent's reference, since trees may come from
// untrusted clients: sizes and totals match, a subtree starts at its first path and ends before its next sibling, and
// the depth is bounded. Nodes that are not read are not validated.

import { type BlobHash, type Digest, formatHash, hashHex, toDigest } from '../../base/digest.js';
import { CairnError, lostContent } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { NodeSource } from './node-source.js';
import { comparePaths } from './tree-item.js';
import { decodeNode, type TreeNode, type TreePart } from './tree-node.js';

/** Decoded nodes cached per tree reader. */
const treeNodesCachedCountMax = 64;

export interface LoadedNode {
  readonly node: TreeNode;
  readonly digest: Digest;
  readonly itemCount: number;
  readonly fileBytes: number;
}

export class NodeLoader {
  /** Keyed by hex hash. */
  readonly #cache = boundedMap<string, LoadedNode>(treeNodesCachedCountMax);

  /** `onDecoded` gets each node that is read from the source. */
  constructor(
    private readonly source: NodeSource,
    private readonly onDecoded?: (hash: BlobHash, node: TreeNode) => void,
  ) {}

  /** Throws `not_found` if the blob is missing, and `invalid_argument` if it is not a tree node. */
  async root(hash: BlobHash): Promise<LoadedNode> {
    const loaded = await this.#load(hash);
    if (loaded === undefined) throw new CairnError('not_found', `node ${formatHash(hash)} of the tree is missing`);
    return loaded;
  }

  /**
   * Loads a child node, or returns undefined if it is missing. All its paths must sort before `bound`. `level` is 0 at
   * the root. Throws `invalid_argument` if the node does not match `part`.
   */
  async child(part: TreePart, bound: string | undefined, level: number): Promise<LoadedNode | undefined> {
    if (level >= protocolLimits.treeHeightMax)
      throw refused(part, `is more than ${protocolLimits.treeHeightMax} levels deep`);
    const loaded = await this.#load(part.node.hash);
    if (loaded === undefined) return undefined;
    if (loaded.digest.size !== part.node.size) throw refused(part, 'does not have the size that its parent states');
    if (loaded.itemCount !== part.itemCount)
      throw refused(part, 'does not have the entry count that its parent states');
    if (loaded.fileBytes !== part.fileBytes)
      throw refused(part, 'does not have the total file size that its parent states');
    const { first, last } = ends(loaded.node);
    if (first !== part.firstPath) throw refused(part, 'does not start at the path that its parent states');
    if (bound !== undefined && comparePaths(last!, bound) >= 0) throw refused(part, 'overlaps its next sibling');
    return loaded;
  }

  async #load(hash: BlobHash): Promise<LoadedNode | undefined> {
    const hex = hashHex(hash);
    let loaded = this.#cache.get(hex);
    if (loaded === undefined) {
      const bytes = await this.source(hash);
      if (bytes === undefined) return undefined;
      const node = decodeNode(bytes);
      this.onDecoded?.(hash, node);
      loaded = { node, digest: toDigest(hash, bytes.length), ...sums(node) };
      this.#cache.set(hex, loaded);
    }
    return loaded;
  }
}

/** The error for a missing node below the root. */
export function missing(hash: BlobHash): CairnError {
  return lostContent(`node ${formatHash(hash)} of the tree is missing`);
}

function ends(node: TreeNode): { first: string | undefined; last: string | undefined } {
  if (node.kind === 'leaf') return { first: node.items[0]?.path, last: node.items.at(-1)?.path };
  return { first: node.parts[0]!.firstPath, last: node.parts.at(-1)!.firstPath };
}

/** The totals of a subtree. For a branch, these are the totals that its child references claim. */
function sums(node: TreeNode): { itemCount: number; fileBytes: number } {
  let itemCount = 0;
  let fileBytes = 0;
  if (node.kind === 'leaf') {
    itemCount = node.items.length;
    for (const item of node.items) if (item.kind === 'file') fileBytes += item.digest.size;
  } else {
    for (const part of node.parts) {
      itemCount += part.itemCount;
      fileBytes += part.fileBytes;
    }
  }
  if (!Number.isSafeInteger(itemCount) || !Number.isSafeInteger(fileBytes)) {
    throw new CairnError('invalid_argument', 'the totals of the tree are too large');
  }
  return { itemCount, fileBytes };
}

function refused(part: TreePart, reason: string): CairnError {
  const node = `${formatHash(part.node.hash)}, starting at ${JSON.stringify(part.firstPath)}`;
  return new CairnError('invalid_argument', `malformed tree: node ${node}, ${reason}`);
}
