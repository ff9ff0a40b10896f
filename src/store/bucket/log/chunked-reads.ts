// Decides whether any node may still have an open handle on a chunked record that is gone. The record's chunks must stay
// until all read watermarks have reached the revision at which it was deleted or replaced.

import { type Clock, sleep } from '../../../base/clock.js';
import { type BlobHash, hashKey } from '../../../base/digest.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import type { KvStore } from '../../../meta/kv.js';
import { readWatermark } from './heartbeat.js';
import type { OpenReads } from './open-reads.js';

/** How long a node waits for the others to report that they no longer read a chunked blob, and how often it checks. */
const bucketChunkedReadsWaitMilliseconds = 2500;
const bucketChunkedReadsPollMilliseconds = 100;

export interface ChunkedReadsDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly clock: Clock;
  readonly reads: Pick<OpenReads, 'oldest'>;
  readonly session: string;
}

/** The revision at which a record went, and when this node applied that. */
interface Removal {
  readonly revision: number;
  readonly at: number;
}

export class ChunkedReads {
  /** The last removal of each blob's chunked record, by `hashKey`. */
  readonly #removals = new Map<string, Removal>();
  /** No removal that the map lacks is later than this. */
  #earlier: Removal = { revision: 0, at: 0 };

  constructor(private readonly deps: ChunkedReadsDeps) {}

  /** Call this with the revision up to which removals were not reported. */
  begin(revision: number): void {
    this.#removals.clear();
    this.#earlier = { revision, at: this.deps.clock.monotonic() };
  }

  onUnchunked(hash: BlobHash, revision: number): void {
    if (this.#removals.size >= savingsLimits.pendingClaimsCountMax) this.begin(revision);
    this.#removals.set(hashKey(hash), { revision, at: this.deps.clock.monotonic() });
  }

  /** Covers the records that were gone before the call. After a recent removal, it waits for the next heartbeats. */
  async mayBeOpen(hash: BlobHash): Promise<boolean> {
    const { kv, clock, reads, session } = this.deps;
    const { revision, at } = this.#removals.get(hashKey(hash)) ?? this.#earlier;
    while (reads.oldest < revision || (await readWatermark(kv, session)) < revision) {
      if (clock.monotonic() - at >= bucketChunkedReadsWaitMilliseconds) return true;
      await sleep(clock, bucketChunkedReadsPollMilliseconds);
    }
    return false;
  }
}
