// A store's usage without its dead space, which depends on its history and on when it compacts.

import type { BlobStore, StoreUsage } from '../../../src/base/store/blob-store.js';

export async function liveUsage(store: Pick<BlobStore, 'usage'>): Promise<StoreUsage> {
  const { deadBytes: _, ...live } = await store.usage();
  return live;
}
