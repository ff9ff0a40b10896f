// Verified streaming: decodes a Bao-style slice from pieces of any length, and returns each chunk group as soon as it
// is verified. Buffers at most one incomplete group. docs/reference/formats.md describes slices.

import { type BlobHash, formatHash, toDigest } from '../../../base/digest.js';
import { type CairnError, damagedContent } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { groupBytes, SliceWalk, sliceHeadBytes } from './slice-walk.js';
import { parentBytes, type SubtreeHasher } from './subtree-hasher.js';

/** A range of a blob whose size is not known yet. */
export interface WantedRange {
  readonly start: number;
  /** Absent: to the end of the blob. */
  readonly end?: number | undefined;
}

export class SliceDecoder {
  readonly #hasher: SubtreeHasher;
  readonly #hash: BlobHash;
  readonly #wanted: WantedRange;
  readonly #bytesOfGroup: number;
  /** Undefined until the header has been read. */
  #walk: SliceWalk | undefined;
  #size: number | undefined;
  /** Buffer for an incomplete node. Allocated lazily, since short slices often arrive in one piece. */
  #held: Uint8Array | undefined;
  #heldBytes = 0;

  constructor(hasher: SubtreeHasher, hash: BlobHash, wanted: WantedRange, bytesOfGroup = groupBytes) {
    this.#hasher = hasher;
    this.#hash = hash;
    this.#wanted = wanted;
    this.#bytesOfGroup = bytesOfGroup;
  }

  /** The blob size that the slice claims. Verified once `end` returns, if the range reaches the blob's end. */
  get claimedSize(): number | undefined {
    return this.#size;
  }

  /**
   * Yields the verified bytes that this piece completes. Throws `corrupt` at the first bad node, after yielding all
   * bytes before it. Overwrites the piece: its groups are compacted in place, over the parents between them.
   */
  *push(piece: Uint8Array): Generator<Uint8Array> {
    let at = 0;
    if (this.#heldBytes > 0) {
      const needed = this.#nodeBytes();
      const rest = piece.subarray(0, needed - this.#heldBytes);
      this.#hold(rest);
      if (this.#heldBytes < needed) return;
      this.#heldBytes = 0;
      const found = this.#take(this.#held!.subarray(0, needed));
      if (found.length > 0) yield new Uint8Array(found);
      at = rest.length;
    }
    let provenBytes = 0;
    let failure: unknown;
    try {
      while (at < piece.length) {
        const needed = this.#nodeBytes();
        const node = piece.subarray(at, at + needed);
        if (node.length < needed) {
          this.#hold(node);
          break;
        }
        const found = this.#take(node);
        piece.set(found, provenBytes);
        provenBytes += found.length;
        at += needed;
      }
    } catch (error) {
      failure = error;
    }
    if (provenBytes > 0) yield piece.subarray(0, provenBytes);
    if (failure !== undefined) throw failure;
  }

  /** Call after the last piece. Throws `corrupt` if the slice is incomplete. */
  end(): void {
    if (this.#walk === undefined || this.#walk.next !== undefined) throw this.#damage('is truncated');
  }

  #nodeBytes(): number {
    if (this.#walk === undefined) return sliceHeadBytes;
    const { next } = this.#walk;
    if (next === undefined) throw this.#damage('has trailing bytes');
    return this.#walk.isGroup(next) ? next.end - next.start : parentBytes;
  }

  #hold(bytes: Uint8Array): void {
    this.#held ??= new Uint8Array(Math.max(this.#bytesOfGroup, parentBytes));
    this.#held.set(bytes, this.#heldBytes);
    this.#heldBytes += bytes.length;
  }

  /** Verifies the next node, and returns its bytes that are within the wanted range. */
  #take(node: Uint8Array): Uint8Array {
    const walk = this.#walk;
    if (walk === undefined) this.#begin(node);
    else if (walk.isGroup(walk.next!)) {
      const { start } = walk.next!;
      walk.takeGroup(node);
      const { start: from, end = Number.POSITIVE_INFINITY } = this.#wanted;
      return node.subarray(Math.max(0, from - start), Math.max(0, end - start));
    } else walk.takeParent(node);
    return noBytes;
  }

  #begin(head: Uint8Array): void {
    const size = new DataView(head.buffer, head.byteOffset).getBigUint64(0, true);
    if (size > protocolLimits.blobBytesMax) throw this.#damage(`claims ${size} bytes`);
    const digest = toDigest(this.#hash, size);
    const { start, end = digest.size } = this.#wanted;
    this.#walk = new SliceWalk(this.#hasher, digest, { start, end }, this.#bytesOfGroup);
    this.#size = digest.size;
    // The empty blob's only group is empty, so no input would ever complete it.
    if (digest.size === 0) this.#walk.takeGroup(noBytes);
  }

  #damage(what: string): CairnError {
    return damagedContent(`the slice of ${formatHash(this.#hash)} ${what}`);
  }
}

const noBytes = new Uint8Array(0);
