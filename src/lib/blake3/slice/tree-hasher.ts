// An incremental BLAKE3 hasher (section 5.1.2 of the paper) that also emits the parents of the hash tree. Their positions
// depend on the blob's size, which must be declared. The digest does not: it is right for a shorter input too.
// Between calls the hasher holds one chunk group, the parents of one run, and a hash for each level of the tree.

import { type Digest, hashLength, toDigest, toHash } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import type { Hasher } from '../hash-engine.js';
import { allParentsBytes } from './compute-parents.js';
import { groupBytes, leftBytes } from './slice-walk.js';
import { parentBytes, type SubtreeHasher } from './subtree-hasher.js';

interface Subtree extends ByteRange {
  readonly hash: Uint8Array;
}

export class TreeHasher implements Hasher {
  /** Complete subtrees that lack their right sibling, largest first. */
  readonly #stack: Subtree[] = [];
  /** A group is hashed only when a byte follows it, because the last one completes the root. */
  readonly #held = new Uint8Array(groupBytes);
  #heldBytes = 0;
  #hashedBytes = 0;
  /** The parents of the current run: a subtree of `outboardRunBytes`, whose parents are consecutive. */
  #run: Uint8Array | undefined;

  /** `emit` takes ownership of consecutive parents, which start at number `index` in `SliceWalk` order. */
  constructor(
    private readonly subtrees: SubtreeHasher,
    private readonly declaredSize: number,
    private readonly emit: (parents: Uint8Array, index: number) => void,
  ) {}

  update(bytes: Uint8Array): void {
    assert(this.#hashedBytes + this.#heldBytes + bytes.length <= this.declaredSize, 'at most the declared size');
    let at = Math.min(bytes.length, groupBytes - this.#heldBytes);
    this.#held.set(bytes.subarray(0, at), this.#heldBytes);
    this.#heldBytes += at;
    if (at === bytes.length) return;
    this.#addGroup(this.#held);
    for (; bytes.length - at > groupBytes; at += groupBytes) this.#addGroup(bytes.subarray(at, at + groupBytes));
    this.#held.set(bytes.subarray(at));
    this.#heldBytes = bytes.length - at;
  }

  /** Emits the remaining parents, unless the input was shorter than declared. */
  digest(): Digest {
    let node = this.#hashGroup(this.#held.subarray(0, this.#heldBytes), this.#stack.length === 0);
    while (this.#stack.length > 0) node = this.#merge(node, true);
    return toDigest(toHash(node.hash), node.end);
  }

  discard(): void {}

  #addGroup(group: Uint8Array): void {
    let node = this.#hashGroup(group, false);
    for (let count = node.end / groupBytes; count % 2 === 0; count /= 2) node = this.#merge(node, false);
    this.#stack.push(node);
  }

  #hashGroup(group: Uint8Array, isRoot: boolean): Subtree {
    const start = this.#hashedBytes;
    this.#hashedBytes += group.length;
    return { start, end: this.#hashedBytes, hash: this.subtrees.hash(group, start, isRoot) };
  }

  /** Pops the left sibling of a subtree, and returns their parent. */
  #merge({ end, hash: right }: Subtree, isLast: boolean): Subtree {
    const { start, hash: left } = this.#stack.pop()!;
    const pair = new Uint8Array(parentBytes);
    pair.set(left);
    pair.set(right, hashLength);
    if (!isLast || end === this.declaredSize) this.#place(pair, { start, end });
    return { start, end, hash: this.subtrees.hashParent(pair, isLast && start === 0) };
  }

  #place(pair: Uint8Array, node: ByteRange): void {
    const blob = { start: 0, end: this.declaredSize };
    const start = node.start - (node.start % storeLimits.outboardRunBytes);
    const run = { start, end: Math.min(start + storeLimits.outboardRunBytes, blob.end) };
    if (node.end > run.end) {
      this.emit(pair, indexIn(blob, node));
      return;
    }
    const index = indexIn(run, node);
    this.#run ??= new Uint8Array(allParentsBytes(run.end - run.start));
    this.#run.set(pair, index * parentBytes);
    if (index > 0) return;
    this.emit(this.#run, indexIn(blob, run));
    this.#run = undefined;
  }
}

/** The pre-order index of a parent among those of a subtree that contains it. */
function indexIn({ start, end }: ByteRange, node: ByteRange): number {
  if (start === node.start && end === node.end) return 0;
  const middle = start + leftBytes(end - start);
  if (node.start < middle) return 1 + indexIn({ start, end: middle }, node);
  return (middle - start) / groupBytes + indexIn({ start: middle, end }, node);
}
