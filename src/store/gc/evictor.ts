// Keeps a store within its size: when it is nearly full, the blobs go that were used least lately, until there is some room again.
// Blobs that something needs stay, and so do those that were promised to. When nothing else is left, nothing new is taken.
//
// Which use is old enough is estimated from a sample of the blobs; then all are looked at in the order of their hashes, from
// where the last round ended. So no blob costs a write when it is used, nor memory of its own.
//
// Where other servers have copies of the blobs, each looks after its own room. What it lets go goes from all of them, unless it was used
// later by what one of the others knows.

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

/**
 * Blobs go when the store takes up more than the second part of its size, until it takes up less than the third. Beyond the first
 * nothing new is taken: the rest is for compaction, which copies before it removes.
 */
const [fullPart, highPart, lowPart] = [0.94, 0.85, 0.75];

const nothing: Collected = { blobs: 0, bytes: 0 };

export interface EvictedStore extends Pick<BlobStore, 'list'> {
  /** Bytes of all blobs. */
  readonly liveBytes: number;
  /** What dead records take up beside them. */
  deadBytes(): number;
  /** Deletes those of the blobs that are kept for their own sake, and not wanted. */
  evict(hashes: readonly BlobHash[]): Promise<boolean[]>;
  /** Gives back the space of dead records. */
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
  readonly store: EvictedStore;
  readonly retaining: Pick<RetainingStore, 'sweep'>;
  /** Called before each round. Returns blobs that stay although no root needs them, and fails if nothing may be evicted. */
  protectedBlobs?(): Promise<ProtectedBlobs>;
  /** Evicts those of the parts that only evictable data references, and returns them. A store has such from before it was a cache. */
  evictCollectable?(parts: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Says what else than leases fills the cache, and what the operator can do; undefined if nothing is known to. */
  obstacle?(): string | undefined;
}

type ProtectedBlobs = Pick<HashSet, 'has'>;

export class Evictor implements Quota {
  readonly bytesMax: number;
  readonly #deps: EvictorDeps;
  #stores: Stores | undefined;
  /** As it was a moment ago: to count it takes time. */
  #deadBytes = 0;
  /** Set aside for blobs that are being stored. */
  #takenBytes = 0;
  #cursor: BlobHash | undefined;
  /** Until then nothing more can go: the last round found too little. */
  #hopelessUntil = 0;
  /** Why the last round failed; undefined if it did not. */
  #failure: Error | undefined;
  /** The size of the blob that was refused last; 0 once a blob was taken. */
  #refusedBytes = 0;
  #round: Promise<void> | undefined;
  #cancel = () => {};
  #isClosed = false;

  constructor(deps: EvictorDeps) {
    this.#deps = deps;
    this.bytesMax = deps.bytesMax;
  }

  /** Before that nothing is refused, and nothing goes. */
  start(stores: Stores): void {
    this.#stores = stores;
    this.#look();
  }

  #look(): void {
    const { leases, clock } = this.#deps;
    if (this.isCrowded) void this.#makeSpace();
    this.#cancel = clock.after(limits.evictionCheckMilliseconds, () => {
      leases.passSecond();
      this.#look();
    });
  }

  /** Waits for the step under way. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel();
    await this.#round;
  }

  want(hash: BlobHash): void {
    this.#deps.leases.give([hash]);
  }

  isWanted(hash: BlobHash): boolean {
    return this.#deps.leases.isRunning(hash);
  }

  get isCrowded(): boolean {
    if (this.#stores === undefined) return false;
    const { store } = this.#stores;
    this.#deadBytes = store.deadBytes();
    return store.liveBytes + this.#deadBytes > highPart * this.bytesMax;
  }

  /** Undefined while eviction keeps up. `isFull`: the blob that was refused last would still be refused. */
  get obstacle(): { readonly isFull: boolean; readonly error: Error | undefined } | undefined {
    return this.isCrowded ? { isFull: !this.#hasSpace(this.#refusedBytes), error: this.#failure } : undefined;
  }

  makeSpace(bytes: number): Promise<void> | undefined {
    return this.#hasSpace(bytes) ? undefined : this.#makeSpace();
  }

  take(bytes: number): void {
    const hasSpace = this.#hasSpace(bytes);
    this.#refusedBytes = hasSpace || bytes > fullPart * this.bytesMax ? 0 : bytes;
    if (!hasSpace) throw this.#refusal(bytes);
    this.#takenBytes += bytes;
  }

  settle(bytes: number): void {
    this.#takenBytes -= bytes;
  }

  #refusal(bytes: number): CairnError {
    if (bytes > fullPart * this.bytesMax) {
      return new CairnError('too_large', `${bytes} bytes are more than this server keeps`);
    }
    const seconds = Math.max(1, this.#hopelessUntil - this.#deps.leases.now);
    const message = `the cache is full of blobs that were promised to stay: try again in ${seconds} s`;
    const obstacle = this.#stores?.obstacle?.();
    return new CairnError('no_space', obstacle === undefined ? message : `${message}; ${obstacle}`);
  }

  #hasSpace(bytes: number): boolean {
    const storedBytes = this.#stores === undefined ? 0 : this.#stores.store.liveBytes + this.#deadBytes;
    return storedBytes + this.#takenBytes + bytes <= fullPart * this.bytesMax;
  }

  #makeSpace(): Promise<void> {
    if (this.#isClosed || this.#deps.leases.now < this.#hopelessUntil) return Promise.resolve();
    this.#round ??= this.#evict(this.#stores!)
      .then(
        () => {
          this.#failure = undefined;
        },
        (error: Error) => {
          this.#failure = error;
          this.#deps.onFailed(error);
        },
      )
      .finally(() => {
        this.#round = undefined;
      });
    return this.#round;
  }

  async #evict(stores: Stores): Promise<void> {
    const { store } = stores;
    const { leases, onEvicted } = this.#deps;
    if (!this.#isLow(store)) {
      const kept = await stores.protectedBlobs?.();
      const first = await this.#evictUntil(stores, kept, await this.#estimateEnd(store));
      // The sample may have misled.
      const rest = this.#isLow(store) ? nothing : await this.#evictUntil(stores, kept, leases.now);
      const evicted = { blobs: first.blobs + rest.blobs, bytes: first.bytes + rest.bytes };
      if (evicted.blobs > 0) onEvicted(evicted);
      if (!this.#isLow(store)) this.#hopelessUntil = leases.now + limits.evictionPauseSeconds;
    }
    await store.compact();
    this.#deadBytes = store.deadBytes();
  }

  #isLow({ liveBytes }: EvictedStore): boolean {
    return this.#isClosed || liveBytes <= lowPart * this.bytesMax;
  }

  /** The end of promises up to which blobs have to go, so that there is room enough. */
  async #estimateEnd(store: EvictedStore): Promise<number> {
    const { leases, random } = this.#deps;
    const sample: Digest[] = [];
    for (let i = 0; i < limits.evictionSamplesCount; i++) {
      const after = toHash(random.bytes(32));
      sample.push(...(await store.list({ after, limit: limits.evictionSampleBlobsCount })));
    }
    const byEnd = sample.map(({ hash, size }) => ({ end: leases.endOf(hash), size })).sort((a, b) => a.end - b.end);
    const all = byEnd.reduce((sum, { size }) => sum + size, 0);
    let left = all * (1 - (lowPart * this.bytesMax) / store.liveBytes);
    const last = byEnd.find(({ size }) => {
      left -= size;
      return left <= 0;
    });
    return Math.min(leases.now, last?.end ?? leases.now);
  }

  /** Evicts what was promised until then or less, once around the store, or until that has room enough. */
  async #evictUntil(
    { store, retaining, evictCollectable }: Stores,
    kept: ProtectedBlobs | undefined,
    end: number,
  ): Promise<Collected> {
    const start = this.#cursor;
    let { blobs, bytes } = nothing;
    let isSecondHalf = start === undefined;
    for (;;) {
      const page = await store.list({ after: this.#cursor, limit: limits.gcBatchCountMax });
      const old = page.filter(({ hash }) => this.#deps.leases.endOf(hash) <= end && !kept?.has(hash));
      const hashes = old.map(({ hash }) => hash);
      const cause = { unusedSeconds: this.#deps.leases.now - end };
      const gone = new Set(
        (await retaining.sweep(hashes, { remove: (unneeded) => store.evict(unneeded), cause, evicts: true })).map(
          hashKey,
        ),
      );
      if (evictCollectable !== undefined && gone.size < old.length) {
        const isOld = new Set(hashes.map(hashKey));
        const parts = await store.list({ after: this.#cursor, limit: page.length, collectableOnly: true });
        const oldParts = parts.map(({ hash }) => hash).filter((hash) => isOld.has(hashKey(hash)));
        for (const hash of await evictCollectable(oldParts)) gone.add(hashKey(hash));
      }
      blobs += gone.size;
      for (const { hash, size } of old) if (gone.has(hashKey(hash))) bytes += size;
      this.#cursor = page.length < limits.gcBatchCountMax ? undefined : page.at(-1)!.hash;
      const isAround = isSecondHalf && (this.#cursor === undefined || isBehind(this.#cursor, start));
      if (isAround || this.#isLow(store)) return { blobs, bytes };
      if (this.#cursor === undefined) isSecondHalf = true;
    }
  }
}

function isBehind(cursor: BlobHash, start: BlobHash | undefined): boolean {
  return start !== undefined && Buffer.compare(cursor, start) >= 0;
}
