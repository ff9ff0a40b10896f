// Encodes the nodes of a numbered file's block tree (docs/reference/formats.md, "Numbered files"). A node has 64 slots.
// Each holds a block, a node of the level below, or nothing (a hole).

import { type BlobHash, hashLength, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';

export interface BlockRef {
  readonly blob: BlobHash;
  /** The number and total size of the blocks in this subtree. */
  readonly blockCount: number;
  readonly bytes: number;
}

export interface BlockNode {
  /** 0 if the children are blocks. */
  readonly level: number;
  /** Keyed by slot. A decoded node iterates in slot order. */
  readonly children: ReadonlyMap<number, BlockRef>;
}

export const slotsCount = 64;
/** With more levels, the highest block index would not be a safe integer. */
export const blockLevelMax = 7;

/** `CBLK` when read as text. */
const magic = 0x4b4c4243;
const version = 1;
const headBytes = 8;
const rowBytes = 1 + hashLength + 16;
export const blockNodeBytesMax = headBytes + slotsCount * rowBytes;

/** The encoding is canonical: equal nodes have equal bytes. */
export function encodeBlockNode({ level, children }: BlockNode): Uint8Array {
  const bytes = new Uint8Array(headBytes + children.size * rowBytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, magic, true);
  view.setUint8(4, version);
  view.setUint8(5, level);
  view.setUint16(6, children.size, true);
  let at = headBytes;
  for (const [slot, child] of [...children].sort(([a], [b]) => a - b)) {
    view.setUint8(at, slot);
    bytes.set(child.blob, at + 1);
    view.setBigUint64(at + 1 + hashLength, BigInt(child.blockCount), true);
    view.setBigUint64(at + 9 + hashLength, BigInt(child.bytes), true);
    at += rowBytes;
  }
  return bytes;
}

/** Throws `corrupt` for an invalid node. The hashes in the result are views of `bytes`. */
export function decodeBlockNode(bytes: Uint8Array): BlockNode {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const isNode = bytes.length >= headBytes && view.getUint32(0, true) === magic && view.getUint8(4) === version;
  const count = isNode ? view.getUint16(6, true) : 0;
  if (!isNode || view.getUint8(5) > blockLevelMax || bytes.length !== headBytes + count * rowBytes) {
    throw new CairnError('corrupt', 'invalid node in a numbered file');
  }
  const children = new Map<number, BlockRef>();
  let latest = -1;
  for (let at = headBytes; at < bytes.length; at += rowBytes) {
    const slot = view.getUint8(at);
    if (slot <= latest || slot >= slotsCount) {
      throw new CairnError('corrupt', "the slots of a numbered file's node are out of order");
    }
    children.set(slot, {
      blob: toHash(bytes.subarray(at + 1, at + 1 + hashLength)),
      blockCount: Number(view.getBigUint64(at + 1 + hashLength, true)),
      bytes: Number(view.getBigUint64(at + 9 + hashLength, true)),
    });
    latest = slot;
  }
  return { level: view.getUint8(5), children };
}
