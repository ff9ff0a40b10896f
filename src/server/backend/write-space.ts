// The space against which a server admits writes, in any of its threads.

import { CairnError } from '../../base/errors.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { BlobStore, NamedBlob, WriteManyOptions } from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import { formatBytes } from '../../base/text/quantities.js';
import { AdmittingStore, type WriteSpace } from '../../store/cas/admitting-store.js';
import { capacityOf } from '../../store/eviction/evictor.js';
import { engineOf, type ServerConfig } from '../config/config.js';

type SpaceConfig = Pick<ServerConfig, 'data' | 'cache'>;

/** The limit of a bucket is soft. So is that of a tier, which also passes on the blobs that it cannot copy. */
export function writeSpace(
  { data, cache }: SpaceConfig,
  hasSoftLimit: boolean,
  reclaimer: DiskReclaimer | undefined,
): WriteSpace {
  return {
    capacityBytes: cache === undefined || hasSoftLimit ? undefined : capacityOf(cache.bytesMax),
    diskSpace: () => diskSpaceOf(data),
    onlySpools: hasSoftLimit,
    reclaimer,
    compacts: cache === undefined,
  };
}

/** The local replica behind its own admission step, since the nodes of a cluster differ in their space. */
export function admittingReplica(
  replica: BlobStore,
  config: SpaceConfig,
  reclaimer: DiskReclaimer | undefined,
): BlobStore {
  const space = writeSpace(config, false, reclaimer);
  return new AdmittingStore(config.cache === undefined ? new ChunkPackingStore(replica) : replica, () => space);
}

/** Nodes send the chunks of files as batches of collectable blobs. They go into the log, as on a single server. */
class ChunkPackingStore extends ForwardingStore {
  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): ReturnType<BlobStore['writeMany']> {
    return super.writeMany(blobs, options?.collectable === true ? { ...options, packs: 'chunks' } : options);
  }
}

/**
 * For `WriteRules.checkSize`. A file or tree above the size of a cache that breaks leases would evict everything, and then
 * fail. A cluster spreads it over its nodes, and a bucket has a soft limit.
 */
export function contentSizeCheck(config: ServerConfig): ((bytes: number) => void) | undefined {
  const { cache, bucket } = config;
  if (cache?.whenFull !== 'evict' || bucket !== undefined || engineOf(config).isShared) return undefined;
  return (bytes) => {
    if (bytes <= cache.bytesMax) return;
    throw new CairnError(
      'too_large',
      `${formatBytes(bytes)} exceed the size of this cache, ${formatBytes(cache.bytesMax)}`,
    );
  };
}

/** Likewise for a cache entry, which counts with its stored size. */
export function entryLimit(config: ServerConfig): EntryLimit {
  const { cache, bucket, compressionAtRest } = config;
  const isDiskCache = cache !== undefined && bucket === undefined;
  return {
    bytesMax: isDiskCache && !engineOf(config).isShared ? capacityOf(cache.bytesMax) : Number.POSITIVE_INFINITY,
    quotaNamespace: '',
    compresses: isDiskCache && compressionAtRest,
    isCache: cache !== undefined,
  };
}
