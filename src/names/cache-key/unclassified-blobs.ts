// Finds the blobs that 0.2.0 stored under their SHA-256. That release did not record whether such a blob is a git-lfs
// object or a build cache entry, so a cache does not evict them until the operator allows it.
//
// A restore, or a node that joins with its data, can add more such aliases at any time, so `KeyMigration` cannot replace this
// reader. Their blobs come with a lease, so one rescan per lease period is enough.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { storeLimits } from '../../base/limits/store.js';
import type { ListedKeyRecord } from '../../base/store/key-record-store.js';
import { textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { HashSet } from '../../store/gc/hash-set.js';
import { decodeTarget, isUnclassifiedAlias } from './target.js';

const evictableKey = textKey('retain/evict-unclassified');
/** The pause between a cache's scans of all aliases is at least this multiple of a scan's duration. */
const aliasScanPauseFactorMin = 16;

export interface UnclassifiedBlobsDeps {
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly leaseSeconds: number;
  /** Lists the cluster's key records, sorted by key. An empty page marks the end. */
  listNotes(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
}

export class UnclassifiedBlobs {
  #found: Promise<HashSet> | undefined;
  #validUntil = 0;
  #bytes = 0;

  constructor(private readonly deps: UnclassifiedBlobsDeps) {}

  /** The total size of the blobs that the last `find` returned. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The blobs that must not be evicted; none after `allowEviction`. */
  async find(): Promise<Pick<HashSet, 'has'>> {
    const { kv, clock } = this.deps;
    if ((await kv.get(evictableKey)) !== undefined) {
      this.#found = undefined;
      this.#bytes = 0;
      return { has: () => false };
    }
    if (this.#found === undefined || clock.monotonic() >= this.#validUntil) {
      this.#validUntil = Number.POSITIVE_INFINITY;
      this.#found = this.#scan().catch((error: unknown) => {
        this.#found = undefined;
        throw error;
      });
    }
    return this.#found;
  }

  /** The setting is durable and cluster-wide. */
  async allowEviction(): Promise<void> {
    await this.deps.kv.txn({ success: [{ kind: 'put', key: evictableKey, value: new Uint8Array(0) }] });
    this.#bytes = 0;
  }

  async #scan(): Promise<HashSet> {
    const { clock, listNotes, leaseSeconds } = this.deps;
    const startedAt = clock.monotonic();
    const found = new HashSet();
    let total = 0;
    const pageAfter = (after?: BlobHash) => listNotes(after, storeLimits.keyRecordsListedCountMax);
    for (let page = await pageAfter(); page.length > 0; page = await pageAfter(page.at(-1)!.key)) {
      for (const { bytes } of page) {
        if (bytes === undefined || !isUnclassifiedAlias(bytes)) continue;
        const { hash, size } = decodeTarget(bytes);
        found.add(hash);
        total += size;
      }
    }
    const pause = aliasScanPauseFactorMin * (clock.monotonic() - startedAt);
    this.#validUntil = startedAt + Math.max(1000 * leaseSeconds, pause);
    this.#bytes = total;
    return found;
  }
}
