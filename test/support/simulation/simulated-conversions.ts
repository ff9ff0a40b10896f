// Conversion workload for the simulated bucket. While its clients write, delete and read, any node compresses blobs, cuts
// them into claimed chunks, releases claims, collects the chunks, repacks and rebuilds.

import { sleep } from '../../../src/base/clock.js';
import type { Digest } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { defaultChunking } from '../../../src/format/chunk/chunking.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { checkChunked } from '../../../src/savings/check-chunked.js';
import { ChunkClaims } from '../../../src/savings/chunk-claims.js';
import { ChunkSharing } from '../../../src/savings/chunk-sharing.js';
import { bucketSavings } from '../../../src/server/backend/bucket-backend.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import type { RetainingStore } from '../../../src/store/gc/retaining-store.js';
import { noPause, thirdsOf } from '../bucket/bucket-chunks.js';
import { trusted } from '../stores/trusted.js';
import type { SeededRandom } from './random.js';
import type { SimulatedBucket } from './simulated-bucket.js';

export class ConvertingNode {
  readonly claims: ChunkClaims;
  readonly sharing: ChunkSharing;
  readonly check: (digest: Digest) => Promise<boolean>;

  constructor(
    readonly store: BucketStore,
    private readonly retaining: RetainingStore,
    kv: KvStore,
  ) {
    const deps = { backend: bucketSavings(store), blobs: store, kv };
    const claims = new ChunkClaims({ ...deps, retention: retaining });
    this.claims = claims;
    this.sharing = new ChunkSharing({ ...deps, store: retaining, claims, chunking: defaultChunking, onUnused() {} });
    this.check = ({ hash }) => checkChunked({ ...deps, claims, trust: trusted }, hash, noPause);
  }

  /** Returns how many chunks it has deleted. */
  async collect(): Promise<number> {
    const candidates = await this.store.list({ limit: 100, collectableOnly: true });
    return (await this.retaining.sweep(candidates.map(({ hash }) => hash))).length;
  }
}

export class SimulatedConversions {
  /** What the run has covered. */
  readonly counts = { compressed: 0, chunked: 0, collected: 0, rebuilt: 0 };

  constructor(
    private readonly bucket: SimulatedBucket,
    private readonly random: SeededRandom,
  ) {}

  async converter(): Promise<void> {
    await this.#repeat(1000, async (node, digest) => {
      const { hash, size } = digest;
      const { encodings } = node.store;
      const before = encodings.findStored(hash)?.encoding;
      if (this.random.chance(0.5)) await encodings.compress(hash, noPause);
      else await node.sharing.convert(hash, thirdsOf(size), noPause);
      const after = encodings.findStored(hash)?.encoding;
      if (after !== before && (after === 'compressed' || after === 'chunked')) this.counts[after]++;
    });
  }

  async collector(): Promise<void> {
    await this.#repeat(1000, async (node, digest) => {
      await node.check(digest);
      await node.claims.release(digest.hash);
      this.counts.collected += await node.collect();
    });
  }

  async maintainer(): Promise<void> {
    await this.#repeat(15_000, async ({ store }) => {
      if (this.random.chance(0.7)) return store.encodings.reclaim();
      await store.rebuild();
      this.counts.rebuilt++;
    });
  }

  async #repeat(restMax: number, step: (node: ConvertingNode, digest: Digest) => Promise<void>): Promise<void> {
    const { bucket, random } = this;
    while (!bucket.isOver) {
      await sleep(bucket.clock, random.between(0, restMax));
      const { node, killed } = random.pick(bucket.convertingNodes());
      await Promise.race([step(node, random.pick(bucket.digests)), killed]).catch((error: unknown) => {
        // A rebuild is canceled when its session ends.
        if (!['unavailable', 'timeout', 'conflict', 'canceled'].includes(errorCode(error))) throw error;
      });
    }
  }

  /** Call this after the bucket's own check. It deletes all blobs, and no chunk may stay. */
  async check(): Promise<void> {
    const { bucket } = this;
    const nodes = bucket.convertingNodes().map(({ node }) => node);
    const states = await Promise.all(
      nodes.map(async ({ store: { encodings } }) => JSON.stringify([await encodings.listStored({}), encodings.space])),
    );
    if (new Set(states).size > 1) throw new Error('the nodes have different rows or totals');
    const first = nodes[0]!;
    if (first.store.damagedCount > 0) throw new Error('a blob is damaged');
    const hashes = bucket.digests.map(({ hash }) => hash);
    await first.store.delete(hashes);
    await bucket.until('all chunks to be collected', async () => {
      for (const { claims } of nodes) for (const hash of hashes) await claims.release(hash);
      await first.collect();
      return (await first.store.usage()).blobs === 0;
    });
  }
}
