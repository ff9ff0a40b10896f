// The SHA-256 aliases that the upstream has reported, and that this tier has yet to check. A read of the blob checks
// them before it returns a byte. Only a checked alias is stored locally.

import { createHash } from 'node:crypto';
import { SingleFlight } from '../base/async/single-flight.js';
import { blobPieces } from '../base/blob-pieces.js';
import type { BlobHandle } from '../base/blob-store.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, formatHash, hashesEqual, hashHex, hashKey, toHash } from '../base/digest.js';
import { damagedContent } from '../base/errors.js';
import type { KeyRecord } from '../base/key-record-store.js';
import { limits } from '../base/limits.js';
import { encodeAlias } from '../names/cache-key/target.js';
import { Recent } from './recent.js';

export class UnverifiedAliases {
  /** By blob. */
  readonly #claims: Recent<readonly BlobHash[]>;
  readonly #hashing = new SingleFlight<BlobHash>();

  /** `save` stores a verified alias. */
  constructor(
    clock: Pick<Clock, 'monotonic'>,
    private readonly save: (alias: KeyRecord) => Promise<void>,
  ) {
    this.#claims = new Recent(clock, limits.unverifiedAliasMilliseconds);
  }

  add(sha256: BlobHash, blob: BlobHash): void {
    const others = this.of(blob).filter((other) => !hashesEqual(other, sha256));
    this.#claims.set(blob, [...others, toHash(new Uint8Array(sha256))]);
  }

  /** The SHA-256 hashes that are claimed for the blob. */
  of(blob: BlobHash): readonly BlobHash[] {
    return this.#claims.get(blob) ?? [];
  }

  /** Throws `corrupt` unless the blob has the claimed hashes. */
  async verify(handle: BlobHandle, claims: readonly BlobHash[]): Promise<void> {
    if (claims.length === 0) return;
    const { hash } = handle.digest;
    const actual = await this.#hashing.run(hashKey(hash), () => this.#hash(handle));
    const wrong = claims.find((claim) => !hashesEqual(claim, actual));
    if (wrong === undefined) return;
    throw damagedContent(`the upstream maps the SHA-256 ${hashHex(wrong)} to another blob, ${formatHash(hash)}`);
  }

  async #hash(handle: BlobHandle): Promise<BlobHash> {
    const hasher = createHash('sha256');
    for await (const piece of blobPieces(handle)) hasher.update(piece);
    const actual = toHash(hasher.digest());
    await this.save({ key: actual, bytes: encodeAlias(handle.digest) });
    const { hash } = handle.digest;
    if (this.of(hash).every((claim) => hashesEqual(claim, actual))) this.#claims.delete(hash);
    return actual;
  }
}
