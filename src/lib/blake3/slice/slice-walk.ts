// The order and verification of a slice's nodes. A slice contains the nodes of a blob's hash tree that overlap a range,
// in pre-order. Leaves are groups of 16 BLAKE3 chunks. Each node is verified against its parent, and the root against
// the blob's hash. Verified bytes are correct even if the claimed size is not. Only the last group proves the size, so
// a range that starts past the end gets the last group.

import { type Digest, formatHash, hashesEqual, hashLength } from '../../../base/digest.js';
import { type CairnError, damagedContent } from '../../../base/errors.js';
import type { ByteRange } from '../../../base/range.js';
import { parentBytes, type SubtreeHasher, subtreeBytesMax } from './subtree-hasher.js';

/** The length of a leaf; the blob's last one may be shorter. */
export const groupBytes = subtreeBytesMax;

/** The slice header: the blob's size. */
export const sliceHeadBytes = 8;

export interface SliceNode extends ByteRange {
  /** A parent's pre-order index among all parents of the blob. */
  readonly index: number;
  readonly hash: Uint8Array;
}

export class SliceWalk {
  readonly #hasher: SubtreeHasher;
  readonly #digest: Digest;
  readonly #groupBytes: number;
  readonly #wanted: ByteRange;
  /** A stack: the next node is the last. */
  readonly #nodes: SliceNode[];

  constructor(hasher: SubtreeHasher, digest: Digest, range: ByteRange, bytesOfGroup = groupBytes) {
    this.#hasher = hasher;
    this.#digest = digest;
    this.#groupBytes = bytesOfGroup;
    this.#wanted = provenRange(digest.size, range);
    this.#nodes = [{ start: 0, end: digest.size, index: 0, hash: digest.hash }];
  }

  /** Undefined after the last node. */
  get next(): SliceNode | undefined {
    return this.#nodes.at(-1);
  }

  isGroup({ start, end }: ByteRange): boolean {
    return end - start <= this.#groupBytes;
  }

  /** The byte range of all groups in the slice. */
  get covered(): ByteRange {
    const { start, end } = this.#wanted;
    return {
      start: start - (start % this.#groupBytes),
      end: Math.min(this.#digest.size, Math.ceil(end / this.#groupBytes) * this.#groupBytes),
    };
  }

  /** Verifies and consumes the next node, a parent. Throws `corrupt` on a mismatch; the caller may then retry. */
  takeParent(pair: Uint8Array): void {
    const node = this.next!;
    if (!hashesEqual(this.#hasher.hashParent(pair, this.#isRoot(node)), node.hash)) {
      throw this.#damage('the hashes', node);
    }
    this.#nodes.pop();
    const middle = node.start + leftBytes(node.end - node.start, this.#groupBytes);
    const rightIndex = node.index + (middle - node.start) / this.#groupBytes;
    this.#add({ start: middle, end: node.end }, rightIndex, pair.subarray(hashLength));
    this.#add({ start: node.start, end: middle }, node.index + 1, pair.subarray(0, hashLength));
  }

  /** Verifies and consumes the next node, a group. Throws `corrupt` on a mismatch. */
  takeGroup(bytes: Uint8Array): void {
    const node = this.passGroup();
    if (hashesEqual(this.#hasher.hash(bytes, node.start, this.#isRoot(node)), node.hash)) return;
    throw this.#damage('the bytes', node);
  }

  /** Consumes the next node, a group, without verifying it. */
  passGroup(): SliceNode {
    return this.#nodes.pop()!;
  }

  #isRoot({ start, end }: ByteRange): boolean {
    return start === 0 && end === this.#digest.size;
  }

  /** Keeps a copy of the hash. */
  #add({ start, end }: ByteRange, index: number, hash: Uint8Array): void {
    if (start >= this.#wanted.end || end <= this.#wanted.start) return;
    this.#nodes.push({ start, end, index, hash: new Uint8Array(hash) });
  }

  #damage(what: string, { start, end }: ByteRange): CairnError {
    return damagedContent(`${what} from ${start} to ${end} do not match ${formatHash(this.#digest.hash)}`);
  }
}

/** The size of a left subtree: the largest power-of-two number of groups that leaves the right subtree non-empty. */
export function leftBytes(length: number, bytesOfGroup = groupBytes): number {
  const groupCount = Math.ceil(length / bytesOfGroup);
  return bytesOfGroup * 2 ** (31 - Math.clz32(groupCount - 1));
}

/** Normalizes a range for a slice, so that it starts inside the blob and has at least one byte. */
function provenRange(size: number, { start, end }: ByteRange): ByteRange {
  const first = Math.max(0, Math.min(start, size - 1));
  return { start: first, end: Math.max(first + 1, end) };
}

/** The length of a whole slice. */
export function sliceBytes(size: number, range: ByteRange): number {
  const wanted = provenRange(size, range);
  function bytesBelow(start: number, end: number): number {
    if (start >= wanted.end || end <= wanted.start) return 0;
    const length = end - start;
    if (length <= groupBytes) return length;
    if (wanted.start <= start && end <= wanted.end) return length + parentBytes * (Math.ceil(length / groupBytes) - 1);
    const middle = start + leftBytes(length);
    return parentBytes + bytesBelow(start, middle) + bytesBelow(middle, end);
  }
  return sliceHeadBytes + bytesBelow(0, size);
}
