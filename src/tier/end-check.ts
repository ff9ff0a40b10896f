// Hashes a blob while it is read in order, and fails the read of its last byte unless the hash matches.

import { createHash } from 'node:crypto';
import { type Digest, hashesEqual, hashHex } from '../base/digest.js';
import { damagedContent } from '../base/errors.js';
import type { ByteRange } from '../base/range.js';
import { createHasher } from '../lib/blake3/hasher.js';

export class EndCheck {
  #hasher: ReturnType<typeof createHasher> | ReturnType<typeof createHash> | undefined;
  #lastStart = 0;
  #hashedBytes = 0;
  #matches: boolean | undefined;

  constructor(
    private readonly expected: Digest,
    private readonly hashName: 'blake3' | 'sha256',
  ) {}

  /** Whether a read continues or repeats the last one. */
  follows({ start }: ByteRange): boolean {
    return start >= this.#lastStart && start <= this.#hashedBytes;
  }

  /** Takes a read that `follows`. Returns true if it completed the blob. Throws `corrupt`, also for later reads. */
  take({ start, end }: ByteRange, bytes: Uint8Array): boolean {
    const { hash, size } = this.expected;
    const isNew = end > this.#hashedBytes;
    this.#lastStart = start;
    if (isNew) {
      this.#hasher ??= this.hashName === 'blake3' ? createHasher() : createHash('sha256');
      this.#hasher.update(bytes.subarray(this.#hashedBytes - start));
      this.#hashedBytes = end;
      if (end === size) {
        const actual = 'discard' in this.#hasher ? this.#hasher.digest().hash : this.#hasher.digest();
        [this.#matches, this.#hasher] = [hashesEqual(actual, hash), undefined];
      }
    }
    if (this.#matches !== false) return isNew && end === size;
    throw damagedContent(`the data from the upstream does not match ${this.hashName}:${hashHex(hash)}`);
  }

  discard(): void {
    if (this.#hasher !== undefined && 'discard' in this.#hasher) this.#hasher.discard();
    this.#hasher = undefined;
  }
}
