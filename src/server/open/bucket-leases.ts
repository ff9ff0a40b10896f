// The promises of a server before a bucket, and those that others have left to it.

import type { BlobHash } from '../../base/digest.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { Promises, type SharedPromises } from '../../store/gc/leases.js';
import { decodePromises, encodePromises } from './leases-file.js';

export class BucketUse implements BlobUse {
  readonly #shared: SharedPromises;
  readonly #promises: Promises;
  #hasBegun = false;
  /** For each server that is gone, and has left nothing yet, until when it may have promised something. */
  #unknown: readonly { readonly until: number }[] = [];

  constructor(shared: SharedPromises) {
    this.#shared = shared;
    this.#promises = new Promises(shared);
  }

  want(hash: BlobHash): void {
    this.#promises.give([hash]);
  }

  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[] {
    if (this.#isUnsure) return blobs;
    const isUsed = (blob: BlobHash) => this.#promises.isKnown(blob) && this.#promises.secondsSince(blob) < seconds;
    return blobs.filter(isUsed);
  }

  get #isUnsure(): boolean {
    return this.#unknown.some(({ until }) => this.#promises.now < until);
  }

  begin(isKnown: boolean): void {
    // A server that joins once more minds what it has promised itself, and others may have come and gone meanwhile.
    if (this.#hasBegun && !isKnown) this.onNodeGone();
    if (!this.#hasBegun && isKnown) this.#shared.cells.fill(0);
    this.#hasBegun = true;
  }

  onNodeGone(): (left: Uint8Array) => void {
    const { now } = this.#promises;
    const gone = { until: now + this.#shared.seconds };
    this.#unknown = [...this.#unknown.filter(({ until }) => now < until), gone];
    return (left) => {
      const promises = decodePromises(left, this.#shared.cells.length);
      if (promises === undefined) return;
      this.#promises.inherit(promises);
      this.#unknown = this.#unknown.filter((other) => other !== gone);
    };
  }

  leave(): Uint8Array | undefined {
    return this.#isUnsure ? undefined : encodePromises(this.#shared);
  }
}
