// The backend of servers that share a bucket. The local disk holds only caches.

import { bucketLimits } from '../../base/limits/bucket.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import { BatchingStore } from '../../base/store/batching-store.js';
import { dropStaleLocally } from '../../names/cache-key/stale-key-records.js';
import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import type { EvictableStore } from '../../store/eviction/eviction-scan.js';
import { engineOf, isStateless } from '../config/config.js';
import { diskSpaceCheck } from '../health/node-checks.js';
import { bucketInventoryCheck, indexLoadCheck, otherBucketCheck, sortedRunsCheck } from '../health/watched-bucket.js';
import { type Backend, type BackendDeps, keyRecordsOf, type Scrubbing } from './backend.js';
import { bucketDirectory } from './data-directory.js';
import { EvictionHold } from './eviction-hold.js';
import type { NodeView } from './follow-nodes.js';
import type { OpenedBucket } from './open-bucket.js';

/** The free space reported for a bucket, whose real capacity is unknown. */
const bucketCapacityBytes = 2 ** 50;
/** Blobs that a pass compresses in memory for one commit. */
const bucketCompressionsCountMax = 256;

export function bucketBackend(deps: BackendDeps, opened: OpenedBucket, { rows, nodes }: NodeView): Backend {
  const { config, serving, clock, tasks } = deps;
  const { store, metadata, knownMetadata, bodySenders } = opened;
  const mayHaveSession = (nodeId: string) => store.mayHaveSession(nodeId);
  const hold =
    config.cache !== undefined && engineOf(config).isShared
      ? new EvictionHold({ kv: metadata.kv, rows, nodes, nodeId: config.nodeId, mayHaveSession, clock, tasks })
      : undefined;
  return {
    blobs: new BatchingStore(store),
    nodeStore: store,
    disk: undefined,
    soleStore: undefined,
    hasOnlyCopies: false,
    hasCheapReads: false,
    replication: undefined,
    shareable: { share: () => store.share(), bodySenders },
    savings: bucketSavings(store),
    keyRecords: keyRecordsOf(deps, store, {
      dropStale: (...found) => dropStaleLocally(store.keyRecords, (blob) => store.mayHave(blob), ...found),
      mayScan: () => store.dropsKeyRecords,
    }),
    gc: {
      twoPhaseDelete: () => store,
      listCandidates: (options) => store.list(options),
      evictable: evictableBucket(store, hold),
      damaged: store,
      evidence: { knownMetadata, bucket: store },
      areSomeDeleted: (nodes) => store.areSomeDeleted(nodes),
    },
    healthChecks: [
      diskSpaceCheck(serving, config.data, undefined),
      bucketInventoryCheck(store),
      otherBucketCheck(store),
      indexLoadCheck(store),
      sortedRunsCheck(store),
      ...(hold ? [hold.check] : []),
    ],
    metrics: {
      difference: () => store.difference,
      cacheReads: () => store.cacheReads,
      freeBytes: async () => (await diskSpaceOf(config.data)).freeBytes,
    },
    isUsageUnknown: () => !store.hasWholeIndex,
    label: () => 'bucket',
    hasPeers: () => engineOf(config).isShared,
    mayHaveSession: isStateless(config) ? mayHaveSession : undefined,
    freeBytes: async () => bucketCapacityBytes,
    outboards: { directory: bucketDirectory(config.data), local: undefined },
    openScrubber: async () => ({
      scrubber: onDemandScrubber(store),
      damaged: store,
      listUnreadable: async () => (await store.readUnreadable()).listed,
    }),
    close: hold?.start(),
  };
}

/** Any server may convert any blob, and claims the chunks under its session. */
export function bucketSavings(store: BucketStore): SavingsBackend {
  const { encodings } = store;
  return {
    store: encodings,
    chunks: encodings.chunks,
    obstacle: () => encodings.obstacle,
    untilVerified: () => store.untilCurrent(),
    trustsCopies: true,
    freesSpaceLater: true,
    compressionBatch: {
      countMax: bucketCompressionsCountMax,
      blobBytesMax: bucketLimits.bucketCompressedInMemoryBytesMax,
    },
    writerStatus: (writer) => (encodings.isPeer(writer) ? 'peer' : 'own'),
    worksInBackground: () => encodings.isCoordinator && store.isCurrent,
    replicas: () => undefined,
  };
}

/** One server evicts for all. Only the stored bytes of live blobs count, since the packer reclaims dead ones in the background. */
function evictableBucket(store: BucketStore, hold: EvictionHold | undefined): EvictableStore {
  return {
    list: (options) => store.list(options),
    stat: (hashes) => store.stat(hashes),
    get liveBytes() {
      return hold?.isHeld ? 0 : store.bytesToWatch;
    },
    hasSoftLimit: true,
    deadBytes: () => 0,
    reclaimableBytes: () => 0,
    // Every eviction goes through the two-phase delete, so the evictor never deletes directly.
    evict: async (hashes) => hashes.map(() => false),
    async compact() {},
  };
}

/** The store runs scheduled scrubs itself, since they belong to its session. */
function onDemandScrubber(store: BucketStore): Scrubbing['scrubber'] {
  return {
    get state() {
      const { checkedSince, unreadableCount: unreadable } = store;
      return { checkedSince, checkedPart: checkedSince > 0 ? 1 : 0, damaged: store.damagedCount, unreadable };
    },
    checkedSince: () => store.checkedSince || undefined,
    scrubNow: (options = {}) => store.scrub(options),
    start() {},
    async close() {},
  };
}
