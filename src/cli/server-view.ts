// Adapts a client to the `StoreView` through which data kinds read a running server.

import type { CairnClient } from '../client/cairn-client.js';
import type { StoreView } from '../store/gc/data-kind.js';
import { standaloneBlobsOf } from './admin/move-blobs.js';

export async function viewOf(client: CairnClient, signal: AbortSignal): Promise<StoreView> {
  const retention = await client.retention();
  return {
    kv: await client.metadata(),
    keyRecords: () => retention.notes({ signal }),
    standaloneBlobs: () => standaloneBlobsOf(client, signal),
  };
}
