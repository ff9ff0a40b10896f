// Compares the table of leases with the store. Each stored blob gets an entry, so that no lease has to be assumed for the
// blobs that arrive later, and the entries of deleted blobs are found. Main thread only, one census at a time.

import type { BlobHash } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Leases } from './leases.js';
import { field, highKey, lowKey } from './use-table.js';

/** What one listing of the store has found. */
export interface LeaseCensus {
  /** By entry: 1 if its blob was listed, and otherwise 0. It ends at the last entry that existed when the listing began. */
  readonly isListed: Uint8Array;
  /** `Leases.latestExpiry` when the listing began. */
  readonly latestExpiry: number;
}

/** Gives each stored blob an entry. If the table is full, the blob's cell takes over the assumed lease. */
export async function registerStoredBlobs(
  leases: Leases,
  store: Pick<BlobStore, 'list'>,
  pause: () => Promise<void>,
): Promise<LeaseCensus> {
  const { table, shared, latestExpiry } = leases;
  const isListed = new Uint8Array(table.last + 1);
  for (let after: BlobHash | undefined; ; await pause()) {
    const page = await store.list({ after, limit: gcLimits.gcBatchCountMax });
    for (const { hash } of page) {
      const [low, high] = [lowKey(hash), highKey(hash)];
      const entry = table.find(low, high) || leases.raise(low, high, field.use, leases.rankAt(0, low));
      if (entry === 0) leases.raiseCell(low, shared.assumed[0]!);
      else if (entry < isListed.length) isListed[entry] = 1;
    }
    if (page.length < gcLimits.gcBatchCountMax) break;
    after = page.at(-1)!.hash;
  }
  return { isListed, latestExpiry };
}

/** Whether the entry's blob is gone, and the entry has no lease that must be kept. */
export function isUnneededEntry(leases: Leases, { isListed, latestExpiry }: LeaseCensus, entry: number): boolean {
  // The listing may have missed a blob that was used since it began. A leased one may be on another node.
  return (
    isListed[entry] === 0 &&
    leases.rankAt(entry) < latestExpiry &&
    (leases.breaksLeases || leases.expiryAt(entry) <= leases.now)
  );
}
