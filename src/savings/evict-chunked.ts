// Frees the chunks of evicted blobs right away. Evicting a chunked blob frees nothing by itself, so without this the
// evictor would see no progress, and evict more than it has to.

import { inBatches } from '../base/async/in-batches.js';
import { type Clock, sleep } from '../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../base/digest.js';
import { limits } from '../base/limits.js';
import { manifestNodes } from '../format/chunk/manifest-nodes.js';
import type { RetainingStore } from '../store/gc/retaining-store.js';
import type { ChunkClaims } from './chunk-claims.js';
import type { ClaimTracker } from './claim-tracker.js';
import type { SavingsBackend } from './savings-backend.js';

export interface EvictChunkedDeps {
  readonly backend: Pick<SavingsBackend, 'store' | 'chunks'>;
  readonly claims: Pick<ChunkClaims, 'of'>;
  readonly tracker: Pick<ClaimTracker, 'releasePending'>;
  readonly retaining: Pick<RetainingStore, 'sweep'>;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
}

/** Calls `evict`, which returns those of the candidates that it has deleted. Returns whether any of them was chunked. */
export async function evictWithChunks(
  deps: EvictChunkedDeps,
  candidates: readonly Digest[],
  evict: () => Promise<readonly BlobHash[]>,
): Promise<boolean> {
  const { backend, retaining } = deps;
  const roots = new Map<string, BlobHash>();
  for (const { hash, size } of backend.store.chunkedCount === 0 ? [] : candidates) {
    const manifest = size > limits.packedBlobBytesMax ? await backend.store.manifestOf(hash) : undefined;
    if (manifest !== undefined) roots.set(hashKey(hash), manifest.root);
  }
  const evicted = (await evict()).filter((hash) => roots.has(hashKey(hash)));
  if (evicted.length === 0) return false;
  await untilReleased(deps, evicted);
  const blobs = blobsOf(deps, new Set(evicted.map((hash) => roots.get(hashKey(hash))!)));
  for await (const batch of inBatches(blobs, limits.gcBatchCountMax)) await retaining.sweep(batch);
  return true;
}

/** Waits for a short time, since other nodes release their own claims. The collector frees what is released later. */
async function untilReleased({ claims, tracker, clock }: EvictChunkedDeps, blobs: readonly BlobHash[]): Promise<void> {
  const deadline = clock.monotonic() + limits.claimReleaseMillisecondsMax;
  for (const blob of blobs) {
    await tracker.releasePending();
    while (clock.monotonic() < deadline && (await claims.of(blob)).length > 0) {
      await sleep(clock, limits.claimReleasePollMilliseconds);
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
