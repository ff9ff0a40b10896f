// Hashes individual nodes of BLAKE3's tree (sections 2.4 and 2.5 of the paper), which the BLAKE3 packages do not
// expose. All calls are synchronous and share the memory of one WebAssembly instance.

import { hashLength } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import { type Lanes, loadLanes } from './lanes.js';

const chunkBytes = 1024;
/** A parent is the hashes of its two children. */
export const parentBytes = 2 * hashLength;

const blockBytes = 64;
const laneCount = 4;
const flags = { chunkStart: 1, chunkEnd: 2, parent: 4, root: 8 };

/** Offsets in the instance's memory. `#join` reads the hashes of one level from one area and writes the next level to the other. */
const at = { bytes: 0, hashes: 32_768, hashesAbove: 40_960 };

export class SubtreeHasher {
  readonly #compress: Lanes['f'];
  readonly #memory: Uint8Array;

  private constructor(lanes: Lanes) {
    this.#compress = lanes.f;
    this.#memory = new Uint8Array(lanes.m.buffer);
  }

  static #loading: Promise<SubtreeHasher> | undefined;

  /** Returns the shared instance, which keeps no state between calls. */
  static load(): Promise<SubtreeHasher> {
    SubtreeHasher.#loading ??= loadLanes().then((lanes) => new SubtreeHasher(lanes));
    return SubtreeHasher.#loading;
  }

  /** Hashes a subtree of at most `subtreeBytesMax` at offset `start` of its blob. `isRoot` if it is the blob. */
  hash(bytes: Uint8Array, start: number, isRoot: boolean): Uint8Array {
    assert(bytes.length <= subtreeBytesMax && start % chunkBytes === 0, 'a subtree that fits');
    this.#memory.set(bytes, at.bytes);
    const wholeCount = Math.floor(bytes.length / chunkBytes);
    const restBytes = bytes.length % chunkBytes;
    const hasRest = restBytes > 0 || wholeCount === 0;
    const count = wholeCount + (hasRest ? 1 : 0);
    const lastFlags = flags.chunkEnd | (isRoot && count === 1 ? flags.root : 0);
    const compress = this.#compress;
    const counter = start / chunkBytes;
    // With fewer than four chunks left, the unused lanes hash stale memory, and their results are ignored.
    for (let chunk = 0; chunk < wholeCount; chunk += laneCount) {
      const [from, to] = [at.bytes + chunk * chunkBytes, at.hashes + chunk * hashLength];
      compress(
        from,
        chunkBytes,
        chunkBytes / blockBytes,
        blockBytes,
        counter + chunk,
        1,
        flags.chunkStart,
        lastFlags,
        to,
      );
    }
    if (hasRest) {
      const blockCount = Math.max(1, Math.ceil(restBytes / blockBytes));
      const from = at.bytes + wholeCount * chunkBytes;
      this.#memory.fill(0, from + restBytes, from + blockCount * blockBytes);
      const lastBytes = restBytes - (blockCount - 1) * blockBytes;
      const to = at.hashes + wholeCount * hashLength;
      compress(from, 0, blockCount, lastBytes, counter + wholeCount, 0, flags.chunkStart, lastFlags, to);
    }
    return this.#join(count, isRoot);
  }

  hashParent(pair: Uint8Array, isRoot: boolean): Uint8Array {
    assert(pair.length === parentBytes, 'two hashes');
    this.#memory.set(pair, at.hashes);
    return this.#join(2, isRoot);
  }

  /** Merges the hashes at `at.hashes` pairwise, level by level, into one. An odd hash moves up unchanged. */
  #join(leafCount: number, isRoot: boolean): Uint8Array {
    let [below, above] = [at.hashes, at.hashesAbove];
    let count = leafCount;
    while (count > 1) {
      const pairCount = Math.floor(count / 2);
      const last = flags.parent | (isRoot && count === 2 ? flags.root : 0);
      for (let pair = 0; pair < pairCount; pair += laneCount) {
        const [from, to] = [below + pair * parentBytes, above + pair * hashLength];
        this.#compress(from, parentBytes, 1, blockBytes, 0, 0, last, 0, to);
      }
      if (count % 2 === 1) {
        const alone = below + (count - 1) * hashLength;
        this.#memory.copyWithin(above + pairCount * hashLength, alone, alone + hashLength);
      }
      count -= pairCount;
      [below, above] = [above, below];
    }
    return this.#memory.slice(below, below + hashLength);
  }
}

/** The largest input of `hash`. */
export const subtreeBytesMax = 16 * chunkBytes;
