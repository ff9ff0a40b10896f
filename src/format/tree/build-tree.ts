// Builds a directory tree (a Merkle tree with content-defined node boundaries) bottom-up, with one open node per level.
// Boundaries depend only on paths: an entry starts a new leaf if the low five bits of byte 0 of its path's BLAKE3 hash
// are zero (1 in 32), and a node starts a new parent if that holds for byte `level` of its first path's hash. So a
// modified file changes one node per level and moves no boundary, and equal directories have equal trees regardless of
// history. An oversized node is split early, by a size estimate that ignores file contents.

import type { Digest } from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { digestBlob, hashBytes } from '../../lib/blake3/hasher.js';
import { checkItem, type TreeItem } from './tree-item.js';
import { encodeNode, type TreePart } from './tree-node.js';
import { TreeOrder } from './tree-order.js';

export interface TreeRoot {
  readonly digest: Digest;
  readonly itemCount: number;
  /** Total size of the files, counting duplicates each time. */
  readonly fileBytes: number;
}

/** Receives a finished node, and takes ownership of its bytes. */
export type NodeSink = (node: Digest, bytes: Uint8Array) => void | Promise<void>;

/** A node starts where these bits of the hash byte are all zero. */
const boundaryBits = 0b11111;
/** Upper bound on the encoded size of an entry or child reference, excluding its path and link target. */
const overheadBytes = 80;

/**
 * Builds a tree from entries sorted by path. Calls and awaits `store` for each node, children first and the root last.
 * The result is deterministic; no entries give the empty blob. Throws `invalid_argument` for an invalid entry.
 */
export async function buildTree(
  items: Iterable<TreeItem> | AsyncIterable<TreeItem>,
  store: NodeSink,
): Promise<TreeRoot> {
  const builder = new TreeBuilder(store);
  const order = new TreeOrder();
  for await (const item of items) {
    checkItem(item);
    order.check(item);
    const stored = builder.addItem(item);
    if (stored !== undefined) await stored;
  }
  return builder.finish();
}

/** The node under construction on one level. Leaves are level 0. */
interface OpenNode {
  items: TreeItem[];
  parts: TreePart[];
  /** Upper bound on the encoded size. */
  weight: number;
}

/** It does not validate its entries. The last one must come from `addItem`. */
export class TreeBuilder {
  readonly #levels: OpenNode[] = [emptyNode()];
  readonly #pathBytes = new Uint8Array(protocolLimits.treePathBytesMax);

  constructor(private readonly store: NodeSink) {}

  /** Returns a promise only when there is something to wait for. */
  addItem(item: TreeItem): Promise<void> | undefined {
    const path = this.#encodePath(item.path);
    const target = item.kind === 'symlink' ? new TextEncoder().encode(item.target).length : 0;
    const weight = path.length + target + overheadBytes;
    const leaf = this.#levels[0]!;
    if (leaf.items.length > 0 && (beginsNode(path, 0) || leaf.weight + weight > protocolLimits.treeNodeBytesMax)) {
      return this.#close(0).then(() => this.#put(item, weight));
    }
    this.#put(item, weight);
    return undefined;
  }

  /**
   * Adds a finished subtree whose root is on this level, if its entries would start new nodes on all levels up to that one.
   * Otherwise returns false, and the caller must add its children. The next entry must be the one that has ended the subtree.
   */
  async addSubtree(part: TreePart, height: number): Promise<boolean> {
    for (let level = 0; level <= height; level++) {
      this.#levels[level] ??= emptyNode();
      const { items, parts } = this.#levels[level]!;
      if (items.length + parts.length === 0) continue;
      if (parts.length === 1 || !beginsNode(this.#encodePath(part.firstPath), level)) return false;
      await this.#close(level);
    }
    await this.#addChild(height + 1, part);
    return true;
  }

  /** The level of the root, after `finish`. */
  get height(): number {
    return this.#levels.length - 1;
  }

  #put(item: TreeItem, weight: number): void {
    const leaf = this.#levels[0]!;
    leaf.items.push(item);
    leaf.weight += weight;
  }

  async #addChild(level: number, part: TreePart): Promise<void> {
    assert(level < protocolLimits.treeHeightMax, 'every level has at most half the nodes of the one below');
    const path = this.#encodePath(part.firstPath);
    const weight = path.length + overheadBytes;
    const begins = beginsNode(path, level);
    this.#levels[level] ??= emptyNode();
    const { parts, weight: before } = this.#levels[level];
    // Require two children, or paths crafted for their hashes could make the tree arbitrarily deep.
    if (parts.length >= 2 && (begins || before + weight > protocolLimits.treeNodeBytesMax)) await this.#close(level);
    const open = this.#levels[level];
    open.parts.push(part);
    open.weight += weight;
  }

  async finish(): Promise<TreeRoot> {
    for (let level = 0; level < this.#levels.length - 1; level++) await this.#close(level);
    const { node, itemCount, fileBytes } = await this.#emit(this.#levels.at(-1)!);
    return { digest: node, itemCount, fileBytes };
  }

  /** Stores the open node of a level, which must not be empty, and adds it to its parent. */
  async #close(level: number): Promise<void> {
    const open = this.#levels[level]!;
    this.#levels[level] = emptyNode();
    await this.#addChild(level + 1, await this.#emit(open));
  }

  async #emit({ items, parts }: OpenNode): Promise<TreePart> {
    const bytes = encodeNode(parts.length > 0 ? { kind: 'branch', parts } : { kind: 'leaf', items });
    assert(bytes.length <= protocolLimits.treeNodeBytesMax, 'the estimate of a node is never too low');
    const part = partOf(digestBlob(bytes), items, parts);
    await this.store(part.node, bytes);
    return part;
  }

  /** Valid until the next call. */
  #encodePath(path: string): Uint8Array {
    const { written } = new TextEncoder().encodeInto(path, this.#pathBytes);
    return this.#pathBytes.subarray(0, written);
  }
}

function emptyNode(): OpenNode {
  return { items: [], parts: [], weight: 0 };
}

/** Builds a parent's reference to a node. `firstPath` is empty for the empty tree, which has no parent. */
export function partOf(node: Digest, items: readonly TreeItem[], parts: readonly TreePart[]): TreePart {
  let itemCount = items.length;
  let fileBytes = 0;
  for (const item of items) if (item.kind === 'file') fileBytes += item.digest.size;
  for (const part of parts) {
    itemCount += part.itemCount;
    fileBytes += part.fileBytes;
  }
  if (!Number.isSafeInteger(fileBytes)) {
    throw new CairnError('invalid_argument', 'the total size of the files is too large');
  }
  return { node, firstPath: items[0]?.path ?? parts[0]?.firstPath ?? '', itemCount, fileBytes };
}

/** The hash has one byte for each possible level. */
function beginsNode(path: Uint8Array, level: number): boolean {
  return (hashBytes(path)[level]! & boundaryBits) === 0;
}
