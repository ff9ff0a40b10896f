// Builds compression at rest and chunk sharing over the backend, and decides when the server may use them.

import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { Savings } from '../../savings/savings.js';
import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';
import type { StoreTrust } from '../../store/trust/store-trust.js';
import { engineOf } from '../config/config.js';
import type { Foundation } from './foundation.js';

/** In a cache that evicts for every write, a conversion may always take this fraction of the size limit. */
const cacheWorkingFraction = 1 / 16;
/** Space is short above this fraction of a cache's size, or below this fraction of free disk space. */
const shortSpaceCacheFraction = 0.6;
const shortSpaceDiskFraction = 0.1;

export interface SavingsComposeDeps extends Foundation {
  readonly store: BlobStore;
  readonly retaining: RetainingStore;
  readonly trust: StoreTrust;
}

export function composeSavings(deps: SavingsComposeDeps, backend: SavingsBackend): Savings {
  const { logger } = deps;
  return new Savings({
    ...deps,
    backend,
    blobs: deps.backend.blobs,
    obstacle: obstacleFinder(deps),
    space: () => spaceOf(deps, backend.store.space.storedBytes),
    onSaved: (savedBytes) => logger.info({ savedBytes }, 'compressed and chunked cold blobs'),
  });
}

function obstacleFinder(deps: Foundation): () => Promise<string | undefined> {
  const { config, serving, nodeView, releaseGate, refuseWrites } = deps;
  return async () => {
    if (serving.reason !== undefined) return `${config.nodeId} accepts no writes`;
    try {
      refuseWrites();
    } catch (error) {
      return (error as Error).message;
    }
    if (!engineOf(config).isShared) return undefined;
    return nodeView.nodes.find(config.nodeId)
      ? releaseGate.obstacle()
      : `${config.nodeId} has not joined its cluster yet`;
  };
}

/** A conversion may take half of the free space, so that it never makes the server refuse a client's write. */
async function spaceOf({ config, backend }: Foundation, storedBytes: number) {
  const { freeBytes, totalBytes } = await diskSpaceOf(config.data);
  const cacheBytes = config.cache?.bytesMax ?? Number.POSITIVE_INFINITY;
  const evictableBytes = config.cache?.whenFull === 'evict' ? cacheWorkingFraction * cacheBytes : 0;
  const isDiskShort =
    backend.disk !== undefined && freeBytes < Math.min(storedBytes, shortSpaceDiskFraction * totalBytes);
  return {
    isShort: isDiskShort || storedBytes > shortSpaceCacheFraction * cacheBytes,
    workingBytes: Math.min(freeBytes / 2, Math.max((cacheBytes - storedBytes) / 2, evictableBytes)),
  };
}
