// Compares the listings of a partition on several nodes, one window of hashes at a time.

import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { lastBefore, type Placement } from '../placement/placement.js';

export interface HeldBlob {
  readonly digest: Digest;
  readonly holders: readonly string[];
}

/** Yields the union of the stores' blobs in the partition, window by window in hash order. Fails if any store fails. */
export async function* comparePartition(
  placement: Pick<Placement, 'bits'>,
  partition: number,
  stores: ReadonlyMap<string, Pick<BlobStore, 'list'>>,
): AsyncGenerator<readonly HeldBlob[]> {
  const last = partition + 1 < 2 ** placement.bits ? lastBefore(placement, partition + 1) : undefined;
  const limit = clusterLimits.comparisonWindowCountMax;
  const isAfter = (hash: BlobHash, end: BlobHash | undefined) => end !== undefined && Buffer.compare(hash, end) > 0;
  for (let after = lastBefore(placement, partition); ;) {
    const lists = await Promise.all(
      [...stores].map(async ([nodeId, store]) => ({ nodeId, digests: await store.list({ after, limit }) })),
    );
    // The window ends where the first full page ends, since that store's later blobs are unknown.
    let end = last;
    for (const { digests } of lists) {
      const final = digests.at(-1)?.hash;
      if (digests.length === limit && final !== undefined && !(end && isAfter(final, end))) end = final;
    }
    const held = new Map<string, { readonly digest: Digest; readonly holders: string[] }>();
    for (const { nodeId, digests } of lists) {
      for (const digest of digests) {
        if (isAfter(digest.hash, end)) break;
        const key = hashKey(digest.hash);
        const known = held.get(key);
        if (known === undefined) held.set(key, { digest, holders: [nodeId] });
        else known.holders.push(nodeId);
      }
    }
    yield [...held.values()];
    if (end === last) return;
    after = end;
  }
}
