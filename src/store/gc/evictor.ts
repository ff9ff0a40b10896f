// Approximate LRU eviction for a store with a size limit. Above the high watermark the evictor deletes the least
// recently used blobs until the store is below the low watermark. It skips reachable and leased blobs; if only those
// are left, the store rejects writes.
//
// A blob's lease expiry serves as its last-use time. The evictor estimates a cutoff time from a random sample, and then
// scans the blobs in hash order from where the last round stopped. So using a blob costs no disk write, and no memory
// per blob.
//
// In a cluster each node watches its own space. It evicts a blob from all replicas, unless another replica has seen a
// more recent use.

import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashKey, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Quota } from '../../base/quota.js';
import type { Random } from '../../base/random.js';
import type { Collected } from './collector.js';
import type { HashSet } from './hash-set.js';
import type { Leases } from './leases.js';
import type { RetainingStore } from './retaining-store.js';

/** Fractions of the size limit. Writes stop at `fullMark`, because compaction needs the rest to copy records. */
const [fullMark, highWatermark, lowWatermark] = [0.94, 0.85, 0.75];

/** Each pass of a round aims at this multiple of the bytes that are still too many. The last evicts any unleased blob. */
const cutoffBoosts = [1, 2, 4, 8, undefined];

const nothing: Collected = { blobs: 0, bytes: 0 };

export interface EvictableStore extends Pick<BlobStore, 'list'> {
  readonly liveBytes: number;
  deadBytes(): number;
  /** Deletes those of the blobs that are standalone and not leased. */
  evict(hashes: readonly BlobHash[]): Promise<boolean[]>;
  compact(): Promise<void>;
}

export interface EvictorDeps {
  readonly leases: Leases;
  readonly bytesMax: number;
  readonly clock: Pick<Clock, 'after'>;
  readonly random: Random;
  readonly onEvicted: (evicted: Collected) => void;
  readonly onFailed: (error: unknown) => void;
}

interface Stores {
  readonly store: EvictableStore;
  readonly retaining: Pick<RetainingStore, 'sweep'>;
  /** Called before each round. Returns blobs to retain although they are unreachable. Fails if eviction is unsafe. */
  protectedBlobs?(): Promise<ProtectedBlobs>;
  /** Evicts and returns the collectable blobs that only evictable data references. These predate the cache mode. */
  evictCollectable?(collectableBlobs: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Calls `evict`, and then frees the chunks of the candidates that it deleted. Returns whether any had chunks. */
  withChunks?(candidates: readonly Digest[], evict: () => Promise<readonly BlobHash[]>): Promise<boolean>;
  /** Describes what fills the cache other than leased blobs, and the remedy; undefined if nothing is known. */
  obstacle?(): string | undefined;
}

type ProtectedBlobs = Pick<HashSet, 'has'>;

export class Evictor implements Quota {
  readonly bytesMax: number;
  #stores: Stores | undefined;
  /** Cached, because it is expensive to compute. */
  #deadBytes = 0;
  /** Reserved for writes in flight. */
  #reservedBytes = 0;
  #cursor: BlobHash | undefined;
  /** No round starts before this lease time, because the last round could not reach the low watermark. */
  #pausedUntil = 0;
  #failure: Error | undefined;
  /** The size of the last rejected blob; 0 once a blob is accepted. */
  #refusedBytes = 0;
  #round: Promise<void> | undefined;
  #cancel = () => {};
  #isClosed = false;

  constructor(private readonly deps: EvictorDeps) {
    this.bytesMax = deps.bytesMax;
  }

  /** Until this is called, stored blobs do not count against the limit and are not evicted. */
  start(stores: Stores): void {
    this.#stores = stores;
    this.#poll();
  }

  #poll(): void {
    const { leases, clock } = this.deps;
    if (this.isCrowded) void this.#makeSpace();
    this.#cancel = clock.after(limits.evictionCheckMilliseconds, () => {
      leases.advanceClock();
      this.#poll();
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel();
    await this.#round;
  }

  want(hash: BlobHash): void {
    this.deps.leases.grant([hash]);
  }

  isWanted(hash: BlobHash): boolean {
    return this.deps.leases.isActive(hash);
  }

  get isCrowded(): boolean {
    if (this.#stores === undefined) return false;
    const { store } = this.#stores;
    this.#deadBytes = store.deadBytes();
    return store.liveBytes + this.#deadBytes > highWatermark * this.bytesMax;
  }

  /** Undefined while eviction keeps up. `isFull` means that the last rejected blob would still be rejected. */
  get obstacle(): { readonly isFull: boolean; readonly error: Error | undefined } | undefined {
    return this.isCrowded ? { isFull: !this.#hasSpace(this.#refusedBytes), error: this.#failure } : undefined;
  }

  makeSpace(bytes: number): Promise<void> | undefined {
    return this.#hasSpace(bytes) ? undefined : this.#makeSpace();
  }

  take(bytes: number): void {
    const hasSpace = this.#hasSpace(bytes);
    this.#refusedBytes = hasSpace || bytes > fullMark * this.bytesMax ? 0 : bytes;
    if (!hasSpace) throw this.#refusal(bytes);
    this.#reservedBytes += bytes;
  }

  settle(bytes: number): void {
    this.#reservedBytes -= bytes;
  }

  #refusal(bytes: number): CairnError {
    if (bytes > fullMark * this.bytesMax) {
      return new CairnError('too_large', `a blob of ${bytes} bytes exceeds the size of this cache`);
    }
    const seconds = Math.max(1, this.#pausedUntil - this.deps.leases.now);
    const message = `the cache is full of leased blobs: try again in ${seconds} s`;
    const obstacle = this.#stores?.obstacle?.();
    return new CairnError('no_space', obstacle === undefined ? message : `${message}; ${obstacle}`);
  }

  #hasSpace(bytes: number): boolean {
    const storedBytes = this.#stores === undefined ? 0 : this.#stores.store.liveBytes + this.#deadBytes;
    return storedBytes + this.#reservedBytes + bytes <= fullMark * this.bytesMax;
  }

  #makeSpace(): Promise<void> {
    if (this.#isClosed || this.deps.leases.now < this.#pausedUntil) return Promise.resolve();
    this.#round ??= this.#evict(this.#stores!)
      .then(
        () => {
          this.#failure = undefined;
        },
        (error: Error) => {
          this.#failure = error;
          this.deps.onFailed(error);
        },
      )
      .finally(() => {
        this.#round = undefined;
      });
    return this.#round;
  }

  async #evict(stores: Stores): Promise<void> {
    const { store } = stores;
    const { leases, onEvicted } = this.deps;
    if (!this.#isLow(store)) {
      const retained = await stores.protectedBlobs?.();
      let evicted = nothing;
      // An estimate often falls short, because old blobs are compressed or share chunks, and free less than their size.
      for (const boost of cutoffBoosts) {
        const { now } = leases;
        const cutoff = boost === undefined ? now : await this.#estimateCutoff(store, boost);
        const { blobs, bytes } = await this.#evictUntil(stores, retained, cutoff);
        evicted = { blobs: evicted.blobs + blobs, bytes: evicted.bytes + bytes };
        if (this.#isLow(store) || cutoff >= now) break;
      }
      if (evicted.blobs > 0) onEvicted(evicted);
      if (!this.#isLow(store)) this.#pausedUntil = leases.now + limits.evictionPauseSeconds;
    }
    await store.compact();
    this.#deadBytes = store.deadBytes();
  }

  #isLow({ liveBytes }: EvictableStore): boolean {
    return this.#isClosed || liveBytes <= lowWatermark * this.bytesMax;
  }

  /** Estimates the lease expiry up to which blobs must be evicted to reach the low watermark. */
  async #estimateCutoff(store: EvictableStore, boost: number): Promise<number> {
    const { leases, random } = this.deps;
    const sample: Digest[] = [];
    for (let i = 0; i < limits.evictionSamplesCount; i++) {
      const after = toHash(random.bytes(32));
      sample.push(...(await store.list({ after, limit: limits.evictionSampleBlobsCount, withoutChunks: true })));
    }
    const byEnd = sample.map(({ hash, size }) => ({ end: leases.expiryOf(hash), size })).sort((a, b) => a.end - b.end);
    const all = byEnd.reduce((sum, { size }) => sum + size, 0);
    let left = boost * all * (1 - (lowWatermark * this.bytesMax) / store.liveBytes);
    const last = byEnd.find(({ size }) => {
      left -= size;
      return left <= 0;
    });
    return Math.min(leases.now, last?.end ?? leases.now);
  }

  /** Evicts blobs whose leases expired by `end`. Stops at the low watermark, or after one pass over the store. */
  async #evictUntil(
    { store, retaining, evictCollectable, withChunks }: Stores,
    retained: ProtectedBlobs | undefined,
    end: number,
  ): Promise<Collected> {
    let start = this.#cursor;
    let { blobs, bytes } = nothing;
    let hasWrapped = start === undefined;
    let hasFreedChunks = false;
    for (;;) {
      const page = await store.list({ after: this.#cursor, limit: limits.gcBatchCountMax, withoutChunks: true });
      const old = page.filter(({ hash }) => this.deps.leases.expiryOf(hash) <= end && !retained?.has(hash));
      const hashes = old.map(({ hash }) => hash);
      const cause = { unusedSeconds: this.deps.leases.now - end };
      const gone = new Set<string>();
      const evict = async () => {
        const deleted = await retaining.sweep(hashes, { remove: (some) => store.evict(some), cause, evicts: true });
        for (const hash of deleted) gone.add(hashKey(hash));
        return deleted;
      };
      if (withChunks === undefined) await evict();
      else if (await withChunks(old, evict)) hasFreedChunks = true;
      if (evictCollectable !== undefined && gone.size < old.length) {
        const isOld = new Set(hashes.map(hashKey));
        const collectableBlobs = await store.list({
          after: this.#cursor,
          limit: page.length,
          collectableOnly: true,
          withoutChunks: true,
        });
        const oldCollectable = collectableBlobs.map(({ hash }) => hash).filter((hash) => isOld.has(hashKey(hash)));
        for (const hash of await evictCollectable(oldCollectable)) gone.add(hashKey(hash));
      }
      blobs += gone.size;
      for (const { hash, size } of old) if (gone.has(hashKey(hash))) bytes += size;
      this.#cursor = page.length < limits.gcBatchCountMax ? undefined : page.at(-1)!.hash;
      const isFullPass = hasWrapped && (this.#cursor === undefined || isAtOrAfter(this.#cursor, start));
      if (this.#isLow(store) || (isFullPass && !hasFreedChunks)) return { blobs, bytes };
      // Standalone blobs that were chunks of the evicted ones can be evicted now, so make another pass.
      if (isFullPass) [start, hasWrapped, hasFreedChunks] = [this.#cursor, false, false];
      if (this.#cursor === undefined) hasWrapped = true;
    }
  }
}

function isAtOrAfter(cursor: BlobHash, start: BlobHash | undefined): boolean {
  return start !== undefined && Buffer.compare(cursor, start) >= 0;
}
