// Which blocks a version of a numbered file has: a tree whose shape follows from the blocks' numbers. Whoever changes it stores the
// nodes anew that lead to what has changed, and shares all others with the versions before.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { type BlockNode, type BlockPart, blockLevelMax, placesCount } from './block-node.js';

export interface BlockTree extends BlockPart {
  /** Of its root. */
  readonly level: number;
}

export interface PlacedBlock {
  /** From 0. */
  readonly index: number;
  readonly block: BlockPart;
}

export interface BlockNodes {
  /** `corrupt` when there is no such node. */
  read(hash: BlobHash): Promise<BlockNode>;
  /** Resolves when the node is durable. */
  write(node: BlockNode): Promise<BlobHash>;
}

/** One more than the greatest number that a block can have. */
export const blockIndexEnd = placesCount ** (blockLevelMax + 1);

const emptyNode = (level: number): BlockNode => ({ level, parts: new Map() });

/** The tree with these blocks in it, each in the place of the one that had its number before. `tree` is undefined for a new file. */
export async function withBlocks(
  nodes: BlockNodes,
  tree: BlockTree | undefined,
  added: readonly PlacedBlock[],
): Promise<BlockTree> {
  let root = tree === undefined ? emptyNode(0) : await readNode(nodes, tree.blob, tree.level);
  const last = added.reduce((most, { index }) => Math.max(most, index), 0);
  while (last >= placesCount ** (root.level + 1)) {
    // All that there is becomes the first part of a node above it.
    const isEmpty = root.parts.size === 0;
    root = { level: root.level + 1, parts: new Map(isEmpty ? [] : [[0, await store(nodes, root)]]) };
  }
  return store(nodes, await changed(nodes, root, added));
}

/** The tree without the blocks whose numbers are `end` or greater. */
export async function withoutEnd(nodes: BlockNodes, tree: BlockTree, end: number): Promise<BlockTree> {
  return store(nodes, await cut(nodes, await readNode(nodes, tree.blob, tree.level), end));
}

/** Blocks whose numbers are from `start` to `end` − 1, in order. Only the nodes on the way to them are read. */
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
  { level, parts }: BlockNode,
  first: number,
  wanted: { readonly start: number; readonly end: number },
): AsyncGenerator<PlacedBlock> {
  const width = placesCount ** level;
  for (const [place, part] of parts) {
    const index = first + place * width;
    if (index + width <= wanted.start || index >= wanted.end) continue;
    if (level === 0) yield { index, block: part };
    else yield* blocksBelow(nodes, await readNode(nodes, part.blob, level - 1), index, wanted);
  }
}

async function changed(nodes: BlockNodes, { level, parts }: BlockNode, added: readonly PlacedBlock[]) {
  const after = new Map(parts);
  if (level === 0) {
    for (const { index, block } of added) after.set(index % placesCount, block);
    return { level, parts: after };
  }
  const byPlace = new Map<number, PlacedBlock[]>();
  for (const one of added) {
    const place = Math.floor(one.index / placesCount ** level) % placesCount;
    const some = byPlace.get(place);
    if (some === undefined) byPlace.set(place, [one]);
    else some.push(one);
  }
  await Promise.all(
    [...byPlace].map(async ([place, some]) => {
      const part = parts.get(place);
      const below = part === undefined ? emptyNode(level - 1) : await readNode(nodes, part.blob, level - 1);
      after.set(place, await store(nodes, await changed(nodes, below, some)));
    }),
  );
  return { level, parts: after };
}

async function cut(nodes: BlockNodes, { level, parts }: BlockNode, end: number): Promise<BlockNode> {
  const width = placesCount ** level;
  const left = new Map<number, BlockPart>();
  for (const [place, part] of parts) {
    const isWhole = (place + 1) * width <= end;
    if (isWhole) left.set(place, part);
    if (isWhole || place * width >= end) continue;
    const below = await cut(nodes, await readNode(nodes, part.blob, level - 1), end - place * width);
    if (below.parts.size > 0) left.set(place, await store(nodes, below));
  }
  return { level, parts: left };
}

async function readNode(nodes: Pick<BlockNodes, 'read'>, hash: BlobHash, level: number): Promise<BlockNode> {
  const node = await nodes.read(hash);
  if (node.level !== level) throw new CairnError('corrupt', 'a node of a numbered file is on another level');
  return node;
}

async function store(nodes: BlockNodes, node: BlockNode): Promise<BlockTree> {
  let blockCount = 0;
  let bytes = 0;
  for (const part of node.parts.values()) {
    blockCount += part.blockCount;
    bytes += part.bytes;
  }
  return { blob: await nodes.write(node), blockCount, bytes, level: node.level };
}
