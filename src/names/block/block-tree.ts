// The block index of one version of a numbered file: a copy-on-write radix tree keyed by block index. A change rewrites
// only the nodes on the paths to the changed blocks, and shares the others with earlier versions.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type BlockNode, type BlockRef, blockLevelMax, slotsCount } from './block-node.js';

export interface BlockTree extends BlockRef {
  /** The level of the root node. */
  readonly level: number;
}

export interface PlacedBlock {
  readonly index: number;
  readonly block: BlockRef;
}

export interface BlockNodes {
  /** Throws `corrupt` if the node is missing. */
  read(hash: BlobHash): Promise<BlockNode>;
  /** Resolves when the node is durable. */
  write(node: BlockNode): Promise<BlobHash>;
}

/** The exclusive upper bound of block indexes. */
export const blockIndexEnd = slotsCount ** (blockLevelMax + 1);

const emptyNode = (level: number): BlockNode => ({ level, children: new Map() });

/** Returns the tree with these blocks inserted or replaced. `tree` is undefined for a new file. */
export async function withBlocks(
  nodes: BlockNodes,
  tree: BlockTree | undefined,
  added: readonly PlacedBlock[],
): Promise<BlockTree> {
  let root = tree === undefined ? emptyNode(0) : await readNode(nodes, tree.blob, tree.level);
  const last = added.reduce((most, { index }) => Math.max(most, index), 0);
  while (last >= slotsCount ** (root.level + 1)) {
    // Grow by one level: the old root becomes the first child of the new one.
    const isEmpty = root.children.size === 0;
    root = { level: root.level + 1, children: new Map(isEmpty ? [] : [[0, await store(nodes, root)]]) };
  }
  return store(nodes, await changed(nodes, root, added));
}

/** Returns the tree without the blocks at index `end` and above. */
export async function withoutEnd(nodes: BlockNodes, tree: BlockTree, end: number): Promise<BlockTree> {
  return store(nodes, await cut(nodes, await readNode(nodes, tree.blob, tree.level), end));
}

/** Yields the blocks in [`start`, `end`) in order, reading only the nodes on the paths to them. */
export async function* blocksIn(
  nodes: Pick<BlockNodes, 'read'>,
  tree: BlockTree,
  start: number,
  end: number,
): AsyncGenerator<PlacedBlock> {
  yield* blocksBelow(nodes, await readNode(nodes, tree.blob, tree.level), 0, { start, end });
}

async function* blocksBelow(
  nodes: Pick<BlockNodes, 'read'>,
  { level, children }: BlockNode,
  first: number,
  wanted: { readonly start: number; readonly end: number },
): AsyncGenerator<PlacedBlock> {
  const width = slotsCount ** level;
  for (const [slot, child] of children) {
    const index = first + slot * width;
    if (index + width <= wanted.start || index >= wanted.end) continue;
    if (level === 0) yield { index, block: child };
    else yield* blocksBelow(nodes, await readNode(nodes, child.blob, level - 1), index, wanted);
  }
}

async function changed(nodes: BlockNodes, { level, children }: BlockNode, added: readonly PlacedBlock[]) {
  const after = new Map(children);
  if (level === 0) {
    for (const { index, block } of added) after.set(index % slotsCount, block);
    return { level, children: after };
  }
  const bySlot = new Map<number, PlacedBlock[]>();
  for (const one of added) {
    const slot = Math.floor(one.index / slotsCount ** level) % slotsCount;
    bySlot.getOrInsert(slot, []).push(one);
  }
  await Promise.all(
    [...bySlot].map(async ([slot, batch]) => {
      const child = children.get(slot);
      const below = child === undefined ? emptyNode(level - 1) : await readNode(nodes, child.blob, level - 1);
      after.set(slot, await store(nodes, await changed(nodes, below, batch)));
    }),
  );
  return { level, children: after };
}

async function cut(nodes: BlockNodes, { level, children }: BlockNode, end: number): Promise<BlockNode> {
  const width = slotsCount ** level;
  const left = new Map<number, BlockRef>();
  for (const [slot, child] of children) {
    const isWhole = (slot + 1) * width <= end;
    if (isWhole) left.set(slot, child);
    if (isWhole || slot * width >= end) continue;
    const below = await cut(nodes, await readNode(nodes, child.blob, level - 1), end - slot * width);
    if (below.children.size > 0) left.set(slot, await store(nodes, below));
  }
  return { level, children: left };
}

async function readNode(nodes: Pick<BlockNodes, 'read'>, hash: BlobHash, level: number): Promise<BlockNode> {
  const node = await nodes.read(hash);
  if (node.level !== level) throw new CairnError('corrupt', 'a node of a numbered file has the wrong level');
  return node;
}

async function store(nodes: BlockNodes, node: BlockNode): Promise<BlockTree> {
  let blockCount = 0;
  let bytes = 0;
  for (const child of node.children.values()) {
    blockCount += child.blockCount;
    bytes += child.bytes;
  }
  return { blob: await nodes.write(node), blockCount, bytes, level: node.level };
}
