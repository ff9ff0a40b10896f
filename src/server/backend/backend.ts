// A backend is where a server's blobs and key records are stored: on its own disk, on the replicas of a cluster, in a
// bucket, or on an upstream server. The rest of the server uses this interface, and does not depend on the kind of backend.

import type { ServingState } from '../../api/common/serving-state.js';
import type { MetricsDeps } from '../../api/metrics/metrics.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import type { History } from '../../base/monitoring/history.js';
import type { LfsAccess } from '../../base/names/lfs-access.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import {
  forwardKeyRecords,
  type KeyRecordStore,
  type ListableKeyRecords,
  type ListedKeyRecord,
  type LocalKeyRecordStore,
} from '../../base/store/key-record-store.js';
import { KeyScan } from '../../names/cache-key/key-scan.js';
import { ReferencedBlobs } from '../../names/cache-key/referenced-blobs.js';
import { StaleKeyRecords, type StaleKeyRecordsDeps } from '../../names/cache-key/stale-key-records.js';
import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import type { Scrubber } from '../../store/cas/scrub/scrubber.js';
import type { DamagedStore } from '../../store/eviction/damage-evictor.js';
import type { EvictableStore } from '../../store/eviction/eviction-scan.js';
import type { SharedBlobs } from '../../store/gc/shared-blobs.js';
import type { Evidence } from '../../store/trust/store-trust.js';
import type { TierStores } from '../../tier/tier-stores.js';
import type { ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import type { HealthCheck } from '../health/health-monitor.js';
import type { ShareableStore } from '../threads/worker-services.js';
import type { OutboardsLocation } from './outboards.js';
import type { Replication } from './replication.js';

export interface Backend {
  /** All blobs of the deployment: the bottom of the store stack. */
  readonly blobs: BlobStore;
  /** The blobs as this node stores them. Other nodes call this store, and the node reports its usage. */
  readonly nodeStore: BlobStore;
  readonly keyRecords: BackendKeyRecords;
  /** Only a tier has it, since its own metadata is empty. */
  readonly upstreamLfsAccess?: LfsAccess;
  /** Only a tier has them. */
  readonly forwardedCalls?: TierStores['forwardedCalls'];
  /** The store on this machine's disk. Undefined if the blobs are stored elsewhere. */
  readonly disk: LocalStore | undefined;
  /** The same store, if it is the only one for all blobs and key records, and so sees every change in order. */
  readonly soleStore: LocalStore | undefined;
  /** Whether this node has only copies, which it can fetch again from another server. */
  readonly hasOnlyCopies: boolean;
  /** Whether all blobs can be read without a request to an object store or an upstream server. */
  readonly hasCheapReads: boolean;
  /** Undefined if the backend does not support workers. */
  readonly shareable: ShareableStore | undefined;
  /** Undefined unless the blobs can have replicas on other nodes. */
  readonly replication: Replication | undefined;
  readonly outboards: OutboardsLocation;
  readonly gc: BackendGc;
  /** Undefined for a tier. */
  readonly savings: SavingsBackend | undefined;
  readonly healthChecks: readonly HealthCheck[];
  readonly metrics: Pick<NonNullable<MetricsDeps['once']>, 'difference' | 'cacheReads' | 'freeBytes' | 'upstream'>;
  /** The name that the web UI displays. */
  label(): History['backend'];
  /** Whether other servers serve the same blobs. It turns true when a single node becomes a cluster. */
  hasPeers(): boolean;
  /** See `ClusterMemberDeps`. */
  readonly mayHaveSession?: ((nodeId: string) => boolean) | undefined;
  /** While this is true, `usage` would wait, or count only some of the blobs. */
  isUsageUnknown?(): boolean;
  /** The free space for blobs. */
  freeBytes(): Promise<number>;
  openScrubber(): Promise<Scrubbing>;
  /** Stops its background work. The store stays open. */
  readonly close?: (() => Promise<void>) | undefined;
}

/** The key records of the whole deployment. */
export interface BackendKeyRecords extends KeyRecordStore {
  list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  /** Finds the key records that reference these blobs. A node without gateways checks only its own. */
  readonly referenced: Pick<ReferencedBlobs, 'find'>;
  /** Like `referenced`, but always on all nodes, as the collector requires. */
  readonly referencedAnywhere: Pick<ReferencedBlobs, 'find'>;
  /** Removes the records of deleted blobs in the background. */
  readonly cleaner: Pick<StaleKeyRecords, 'start'>;
  /** The background scan of what `list` returns. */
  readonly scan: Pick<KeyScan, 'add' | 'wake' | 'hurry'>;
  /** Stops that scan and the cleaner. */
  stopScans(): Promise<void>;
}

/** What garbage collection and eviction need from a backend. */
export interface BackendGc {
  /** The backend's two-phase delete. Undefined while this server may delete blobs on its own. */
  twoPhaseDelete(): SharedBlobs | undefined;
  /** Lists the collectable blobs. */
  readonly listCandidates: BlobStore['list'];
  /** What the evictor deletes from, if the server runs as a cache. */
  readonly evictable: EvictableStore;
  /** The damaged blobs of that store. */
  readonly damaged?: DamagedStore | undefined;
  readonly evidence: Evidence;
  /** See `ReachabilityDeps`. */
  readonly areSomeDeleted?: ((nodes: readonly BlobHash[]) => boolean) | undefined;
}

export interface Scrubbing {
  readonly scrubber: Pick<Scrubber, 'state' | 'checkedSince' | 'scrubNow' | 'start' | 'close'>;
  /** The store that is scrubbed. */
  readonly damaged: Pick<LocalStore, 'listDamaged' | 'open'>;
  /** The blobs whose reads failed at their last check. Undefined on a disk, whose scrubber logs them. */
  readonly listUnreadable?: (() => Promise<readonly Digest[]>) | undefined;
}

export interface BackendDeps extends MainRuntime {
  readonly config: ServerConfig;
  readonly serving: Pick<ServingState, 'reason' | 'disk'>;
}

interface KeyRecordHolder {
  readonly keyRecords: Omit<ListableKeyRecords, 'list'> & Pick<LocalKeyRecordStore, 'list'>;
  readonly deletedCount: number;
}

type Cleaning = Pick<StaleKeyRecordsDeps, 'dropStale' | 'isDropCheap' | 'mayScan'>;

/** Adapts a store that has all key records of the deployment. A node of a cluster has only some. */
export function keyRecordsOf(deps: BackendDeps, store: KeyRecordHolder, cleaning: Cleaning): BackendKeyRecords {
  const referenced = new ReferencedBlobs(store.keyRecords);
  return {
    ...forwardKeyRecords(() => store.keyRecords),
    ...scanOfStore('key-scan', deps, store, cleaning),
    referenced,
    referencedAnywhere: referenced,
  };
}

/** A scan of the key records that the store holds, and the cleaner that reads it. */
export function scanOfStore(name: string, { clock, tasks }: BackendDeps, store: KeyRecordHolder, cleaning: Cleaning) {
  const { keyRecords } = store;
  const list = async (after: BlobHash | undefined, limit: number) =>
    keyRecords.count > 0 ? keyRecords.list(after, limit) : [];
  const scan = new KeyScan({ name, list, clock, tasks });
  const cleaner = new StaleKeyRecords({ ...cleaning, keyRecords, scan, clock, deletedCount: () => store.deletedCount });
  return { list, scan, cleaner, stopScans: () => scan.close() };
}
