// Compares the table of leases with the store. Each stored blob gets an entry, so that no lease has to be assumed for the
// blobs that arrive later, and the entries of deleted blobs are found. Main thread only, one census at a time.

import type { BlobHash } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Leases } from './leases.js';
import { field, highKey, lowKey } from './use-table.js';

/** Returns a test for the entries that are no longer needed. */
export async function takeCensus(
  leases: Leases,
  store: Pick<BlobStore, 'list'>,
  pause: () => Promise<void>,
): Promise<(entry: number) => boolean> {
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
  Atomics.store(shared.assumed, 0, 0);
  // The listing may have missed a blob that was used since it began. A leased one may be on another node.
  return (entry) =>
    isListed[entry] === 0 &&
    leases.rankAt(entry) < latestExpiry &&
    (leases.breaksLeases || leases.expiryAt(entry) <= leases.now);
}
