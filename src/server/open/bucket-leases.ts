// The leases of a cache server that is backed by a bucket, including those that it inherits from servers that have
// stopped.

import type { BlobHash } from '../../base/digest.js';
import type { BlobUse } from '../../store/bucket/delete/blob-use.js';
import { Leases, type SharedLeases } from '../../store/gc/leases.js';
import { decodeLeases, encodeLeases } from './leases-file.js';

export class BucketLeases implements BlobUse {
  readonly #leases: Leases;
  #hasBegun = false;
  /** For each stopped server that has not handed over its leases, the time until which they may last. */
  #unknown: readonly { readonly until: number }[] = [];

  constructor(private readonly shared: SharedLeases) {
    this.#leases = new Leases(shared);
  }

  want(hash: BlobHash): void {
    this.#leases.grant([hash]);
  }

  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[] {
    if (this.#hasUnknownLeases) return blobs;
    const isUsed = (blob: BlobHash) => this.#leases.isKnown(blob) && this.#leases.secondsSinceExpiry(blob) < seconds;
    return blobs.filter(isUsed);
  }

  get #hasUnknownLeases(): boolean {
    return this.#unknown.some(({ until }) => this.#leases.now < until);
  }

  begin(isKnown: boolean): void {
    // A server that rejoins keeps its own leases, but other servers may have come and gone in the meantime.
    if (this.#hasBegun && !isKnown) this.onNodeGone();
    if (!this.#hasBegun && isKnown) this.shared.cells.fill(0);
    this.#hasBegun = true;
  }

  onNodeGone(): (handOver: Uint8Array) => void {
    const { now } = this.#leases;
    const gone = { until: now + this.shared.seconds };
    this.#unknown = [...this.#unknown.filter(({ until }) => now < until), gone];
    return (handOver) => {
      const leases = decodeLeases(handOver, this.shared.cells.length);
      if (leases === undefined) return;
      this.#leases.inherit(leases);
      this.#unknown = this.#unknown.filter((other) => other !== gone);
    };
  }

  leave(): Uint8Array | undefined {
    return this.#hasUnknownLeases ? undefined : encodeLeases(this.shared);
  }
}
