// Encodes a Bao-style slice by interleaving a blob's bytes with the parent nodes of its hash tree. Each parent is
// verified before it is sent.

import type { Digest } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import type { ByteRange } from '../../../base/range.js';
import { groupBytes, type SliceNode, SliceWalk, sliceHeadBytes } from './slice-walk.js';
import { parentBytes, type SubtreeHasher } from './subtree-hasher.js';

/** The parents of a blob's tree, in the order of `SliceWalk`. */
export interface Parents {
  /** Called with increasing indices. */
  read(index: number): Uint8Array | Promise<Uint8Array>;
  /** Called if `read` failed or returned a bad parent. Recomputes all parents and returns this one. */
  renew(index: number): Promise<Uint8Array>;
}

/** Upper bound on the depth of any blob's tree. */
const depthMax = 64;

export class SliceEncoder {
  readonly #walk: SliceWalk;
  readonly #parents: Parents;
  readonly #bytesOfGroup: number;
  #size: number;
  #isBegun = false;

  constructor(hasher: SubtreeHasher, digest: Digest, range: ByteRange, parents: Parents, bytesOfGroup = groupBytes) {
    this.#walk = new SliceWalk(hasher, digest, range, bytesOfGroup);
    this.#parents = parents;
    this.#bytesOfGroup = bytesOfGroup;
    this.#size = digest.size;
  }

  /** The range of the blob that `encode` must be given. */
  get covered(): ByteRange {
    return this.#walk.covered;
  }

  /** Encodes the next whole groups into a buffer from `memoryFor`. Throws `corrupt` if a parent is bad. */
  async encode(
    bytes: Uint8Array,
    memoryFor = (length: number): Uint8Array => new Uint8Array(length),
  ): Promise<Uint8Array> {
    const parentsMax = bytes.length / this.#bytesOfGroup + depthMax;
    const slice = memoryFor(sliceHeadBytes + bytes.length + Math.ceil(parentsMax) * parentBytes);
    let length = 0;
    if (!this.#isBegun) {
      new DataView(slice.buffer, slice.byteOffset).setBigUint64(0, BigInt(this.#size), true);
      length = sliceHeadBytes;
      this.#isBegun = true;
    }
    for (let at = 0; at < bytes.length;) {
      for (let node = this.#walk.next!; !this.#walk.isGroup(node); node = this.#walk.next!) {
        slice.set(await this.#takeParent(node), length);
        length += parentBytes;
      }
      const { start, end } = this.#walk.passGroup();
      const group = bytes.subarray(at, at + end - start);
      assert(group.length === end - start, 'whole groups');
      slice.set(group, length);
      length += group.length;
      at += group.length;
    }
    return slice.subarray(0, length);
  }

  async #takeParent({ index }: SliceNode): Promise<Uint8Array> {
    try {
      const pair = await this.#parents.read(index);
      this.#walk.takeParent(pair);
      return pair;
    } catch {
      const renewed = await this.#parents.renew(index);
      this.#walk.takeParent(renewed);
      return renewed;
    }
  }
}
