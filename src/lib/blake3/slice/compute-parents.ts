// Computes all parent nodes of a blob's hash tree (Bao's outboard), in `SliceWalk` order. Reads the blob once,
// sequentially, buffering at most `readBytesMax`.

import { type Digest, formatHash, hashesEqual, hashLength } from '../../../base/digest.js';
import { damagedContent } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import { groupBytes, leftBytes } from './slice-walk.js';
import { parentBytes, type SubtreeHasher } from './subtree-hasher.js';

export interface ParentsJob {
  readonly digest: Digest;
  /** Reads from the blob. The memory may be reused for the next read. */
  read(range: ByteRange): Promise<Uint8Array>;
  /** Stores consecutive parents, starting at number `index`. The buffer is reused afterwards. */
  write(parents: Uint8Array, index: number): Promise<void>;
}

/** The size of a blob's outboard. */
export function allParentsBytes(size: number, bytesOfGroup = groupBytes): number {
  return parentBytes * Math.max(0, Math.ceil(size / bytesOfGroup) - 1);
}

/** Throws `corrupt` if the blob does not match its digest. */
export async function computeParents(hasher: SubtreeHasher, job: ParentsJob, bytesOfGroup = groupBytes): Promise<void> {
  const { digest } = job;
  const parentsOfRun = new Uint8Array(allParentsBytes(storeLimits.readBytesMax, bytesOfGroup));

  async function hashOf({ start, end }: ByteRange, index: number): Promise<Uint8Array> {
    const isRoot = start === 0 && end === digest.size;
    if (end - start <= storeLimits.readBytesMax) {
      const bytes = await job.read({ start, end });
      const hash = hashOfRun(bytes, start, isRoot, 0);
      const length = allParentsBytes(bytes.length, bytesOfGroup);
      if (length > 0) await job.write(parentsOfRun.subarray(0, length), index);
      return hash;
    }
    const middle = start + leftBytes(end - start, bytesOfGroup);
    const pair = new Uint8Array(parentBytes);
    pair.set(await hashOf({ start, end: middle }, index + 1));
    pair.set(await hashOf({ start: middle, end }, index + (middle - start) / bytesOfGroup), hashLength);
    await job.write(pair, index);
    return hasher.hashParent(pair, isRoot);
  }

  /** Hashes an in-memory subtree, and writes its parents to `parentsOfRun` at offset `at`. */
  function hashOfRun(bytes: Uint8Array, start: number, isRoot: boolean, at: number): Uint8Array {
    if (bytes.length <= bytesOfGroup) return hasher.hash(bytes, start, isRoot);
    const middle = leftBytes(bytes.length, bytesOfGroup);
    const pair = parentsOfRun.subarray(at, at + parentBytes);
    pair.set(hashOfRun(bytes.subarray(0, middle), start, false, at + parentBytes));
    const rightAt = at + (middle / bytesOfGroup) * parentBytes;
    pair.set(hashOfRun(bytes.subarray(middle), start + middle, false, rightAt), hashLength);
    return hasher.hashParent(pair, isRoot);
  }

  const hash = await hashOf({ start: 0, end: digest.size }, 0);
  if (hashesEqual(hash, digest.hash)) return;
  throw damagedContent(`the stored bytes of ${formatHash(digest.hash)} do not match its digest`);
}
