// The bytes of the nodes that say where a numbered file's blocks are (docs/FORMATS.md, "Numbered files"). A node has 64 places. In
// each is a block, or a node of the level below; or nothing, which is a hole.

import { type BlobHash, hashLength, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';

export interface BlockPart {
  readonly blob: BlobHash;
  /** Blocks in it or below it, and their bytes. */
  readonly blockCount: number;
  readonly bytes: number;
}

export interface BlockNode {
  /** 0 where the parts are blocks. */
  readonly level: number;
  /** By their places. Those of a decoded node are in order. */
  readonly parts: ReadonlyMap<number, BlockPart>;
}

export const placesCount = 64;
/** With more, the last block's number would not be exact. */
export const blockLevelMax = 7;

/** `CBLK` when read as text. */
const magic = 0x4b4c4243;
const version = 1;
const headBytes = 8;
const rowBytes = 1 + hashLength + 16;
export const blockNodeBytesMax = headBytes + placesCount * rowBytes;

/** The only encoding of the node. */
export function encodeBlockNode({ level, parts }: BlockNode): Uint8Array {
  const bytes = new Uint8Array(headBytes + parts.size * rowBytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, magic, true);
  view.setUint8(4, version);
  view.setUint8(5, level);
  view.setUint16(6, parts.size, true);
  let at = headBytes;
  for (const [place, part] of [...parts].sort(([a], [b]) => a - b)) {
    view.setUint8(at, place);
    bytes.set(part.blob, at + 1);
    view.setBigUint64(at + 1 + hashLength, BigInt(part.blockCount), true);
    view.setBigUint64(at + 9 + hashLength, BigInt(part.bytes), true);
    at += rowBytes;
  }
  return bytes;
}

/** `corrupt` unless the bytes are the encoding of a node. The hashes in the result are views of `bytes`. */
export function decodeBlockNode(bytes: Uint8Array): BlockNode {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const isNode = bytes.length >= headBytes && view.getUint32(0, true) === magic && view.getUint8(4) === version;
  const count = isNode ? view.getUint16(6, true) : 0;
  if (!isNode || view.getUint8(5) > blockLevelMax || bytes.length !== headBytes + count * rowBytes) {
    throw new CairnError('corrupt', 'this is no node of a numbered file');
  }
  const parts = new Map<number, BlockPart>();
  let latest = -1;
  for (let at = headBytes; at < bytes.length; at += rowBytes) {
    const place = view.getUint8(at);
    if (place <= latest || place >= placesCount) {
      throw new CairnError('corrupt', 'the parts of a numbered file are out of order');
    }
    parts.set(place, {
      blob: toHash(bytes.subarray(at + 1, at + 1 + hashLength)),
      blockCount: Number(view.getBigUint64(at + 1 + hashLength, true)),
      bytes: Number(view.getBigUint64(at + 9 + hashLength, true)),
    });
    latest = place;
  }
  return { level: view.getUint8(5), parts };
}
