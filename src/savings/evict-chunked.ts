// Frees the chunks of evicted blobs right away. Evicting a chunked blob frees nothing by itself, so without this the
// evictor would see no progress, and evict more than it has to. If the chunks must stay, as during a backup, no other
// chunked blob is evicted until they are gone.

import { inBatches } from '../base/async/in-batches.js';
import { type Clock, sleep } from '../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { gcLimits } from '../base/limits/gc.js';
import { storeLimits } from '../base/limits/store.js';
import { manifestNodes } from '../format/chunk/manifest-nodes.js';
import type { RetainingStore } from '../store/gc/retaining-store.js';
import type { ChunkClaims } from './chunk-claims.js';
import type { ClaimTracker } from './claim-tracker.js';
import type { SavingsBackend } from './savings-backend.js';

/** For how long at most the evictor skips chunked blobs, after evicting some has freed nothing. */
const unfreedChunksMilliseconds = 600_000;
/** How long the evictor waits for other nodes to release the claims of the blobs that it has evicted. */
const claimReleaseMillisecondsMax = 3000;
const claimReleasePollMilliseconds = 50;

export interface EvictChunkedDeps {
  readonly backend: Pick<SavingsBackend, 'store' | 'chunks'>;
  readonly claims: Pick<ChunkClaims, 'of'>;
  readonly tracker: Pick<ClaimTracker, 'releasePending'>;
  readonly retaining: Pick<RetainingStore, 'stat' | 'sweep' | 'findEvictable'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
}

interface ChunkedBlob {
  readonly hash: BlobHash;
  /** Of its manifest. */
  readonly root: BlobHash;
}

export class ChunkEviction {
  /** The last evicted batches, if none of them has freed its chunks. */
  #unfreed: (readonly ChunkedBlob[])[] = [];
  /** In monotonic time: when to try those chunks again, and when to give up on them. */
  #retryAt = 0;
  #forgetAt = 0;

  constructor(private readonly deps: EvictChunkedDeps) {}

  /** Why chunked blobs are not evicted now. One batch proves little, since a single download may hold it. */
  get obstacle(): string | undefined {
    if (this.#unfreed.length < 2) return undefined;
    return 'evicting chunked blobs frees nothing, because a backup, a download or another node holds their chunks';
  }

  /** Calls `evict` with the candidates that are worth it. That returns those which it has deleted. */
  async run<T extends Digest>(
    candidates: readonly T[],
    evict: (blobs: readonly T[]) => Promise<readonly BlobHash[]>,
  ): Promise<void> {
    const { backend, clock } = this.deps;
    const chunked = new Map<string, ChunkedBlob>();
    for (const { hash, size } of backend.store.chunkedCount === 0 ? [] : candidates) {
      const manifest = size > storeLimits.packedBlobBytesMax ? await backend.store.manifestOf(hash) : undefined;
      if (manifest !== undefined) chunked.set(hashKey(hash), { hash, root: manifest.root });
    }
    if (this.obstacle !== undefined && clock.monotonic() >= this.#retryAt) {
      if (clock.monotonic() >= this.#forgetAt || (await this.#free(this.#unfreed.flat()))) this.#unfreed = [];
      this.#retryAt = clock.monotonic() + gcLimits.evictionCheckMilliseconds;
    }
    const evicted = await evict(
      this.obstacle ? candidates.filter(({ hash }) => !chunked.has(hashKey(hash))) : candidates,
    );
    const blobs = evicted.flatMap((hash) => chunked.get(hashKey(hash)) ?? []);
    if (blobs.length === 0) return;
    await untilReleased(
      this.deps,
      blobs.map(({ hash }) => hash),
    );
    this.#unfreed = (await this.#free(blobs)) ? [] : [...this.#unfreed, blobs];
    this.#forgetAt = clock.monotonic() + unfreedChunksMilliseconds;
  }

  /** Returns whether any of the blobs has left nothing behind but what other content references. */
  async #free(blobs: readonly ChunkedBlob[]): Promise<boolean> {
    const { backend, claims, retaining } = this.deps;
    try {
      const chunks = blobsOf(
        this.deps,
        blobs.map(({ root }) => root),
      );
      for await (const batch of inBatches(chunks, gcLimits.gcBatchCountMax)) await retaining.sweep(batch);
    } catch (error) {
      // A node that has just failed cannot vote.
      if (errorCode(error) !== 'unavailable') throw error;
    }
    for (const { hash, root } of blobs) {
      const [stat] = await retaining.stat([root]);
      if (stat === undefined || backend.store.findStored(hash) !== undefined) return true;
      if ((await claims.of(hash)).length === 0 && (await retaining.findEvictable([root])).length === 0) return true;
    }
    return false;
  }
}

/** Waits for a short time, since other nodes release their own claims. The collector frees what is released later. */
async function untilReleased({ claims, tracker, clock }: EvictChunkedDeps, blobs: readonly BlobHash[]): Promise<void> {
  const deadline = clock.monotonic() + claimReleaseMillisecondsMax;
  for (const blob of blobs) {
    await tracker.releasePending();
    while (clock.monotonic() < deadline && (await claims.of(blob)).length > 0) {
      await sleep(clock, claimReleasePollMilliseconds);
      await tracker.releasePending();
    }
  }
}

/** Yields the chunks and the nodes of the manifests. A node has been read by the time that it is yielded. */
async function* blobsOf({ backend }: EvictChunkedDeps, roots: Iterable<BlobHash>): AsyncGenerator<BlobHash> {
  for (const root of roots) {
    for await (const { hash, node } of manifestNodes(backend.chunks, root)) {
      if (node !== undefined && 'chunks' in node) yield* node.chunks.map(({ digest }) => digest.hash);
      yield hash;
    }
  }
}
