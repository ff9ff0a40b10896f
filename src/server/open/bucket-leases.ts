// The promises of a server before a bucket, and those that others have left to it.

import type { BlobHash } from '../../base/digest.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { Leases, type SharedLeases } from '../../store/gc/leases.js';
import { decodePromises, encodePromises } from './leases-file.js';

export class BucketUse implements BlobUse {
  readonly #shared: SharedLeases;
  readonly #leases: Leases;
  #hasBegun = false;
  /** For each server that is gone, and has left nothing yet, until when it may have promised something. */
  #unknown: readonly { readonly until: number }[] = [];

  constructor(shared: SharedLeases) {
    this.#shared = shared;
    this.#leases = new Leases(shared);
  }

  want(hash: BlobHash): void {
    this.#leases.give([hash]);
  }

  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[] {
    if (this.#isUnsure) return blobs;
    const isUsed = (blob: BlobHash) => this.#leases.isKnown(blob) && this.#leases.secondsSince(blob) < seconds;
    return blobs.filter(isUsed);
  }

  get #isUnsure(): boolean {
    return this.#unknown.some(({ until }) => this.#leases.now < until);
  }

  begin(isKnown: boolean): void {
    // A server that joins once more minds what it has promised itself, and others may have come and gone meanwhile.
    if (this.#hasBegun && !isKnown) this.onNodeGone();
    if (!this.#hasBegun && isKnown) this.#shared.cells.fill(0);
    this.#hasBegun = true;
  }

  onNodeGone(): (left: Uint8Array) => void {
    const { now } = this.#leases;
    const gone = { until: now + this.#shared.seconds };
    this.#unknown = [...this.#unknown.filter(({ until }) => now < until), gone];
    return (left) => {
      const leases = decodePromises(left, this.#shared.cells.length);
      if (leases === undefined) return;
      this.#leases.inherit(leases);
      this.#unknown = this.#unknown.filter((other) => other !== gone);
    };
  }

  leave(): Uint8Array | undefined {
    return this.#isUnsure ? undefined : encodePromises(this.#shared);
  }
}
