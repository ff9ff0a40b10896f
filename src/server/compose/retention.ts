// Puts together what decides which blobs stay: all that needs them, here and on other servers, and what collects parts that nothing
// needs. A cache also lets go of the blobs that were used least lately.

import type { RetentionDeps as RetentionCalls } from '../../api/rpc/services/retention-service.js';
import { BatchingStore } from '../../base/batching-store.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { Pins } from '../../names/pin/pins.js';
import { mergeNotes } from '../../names/reference/merge-key-records.js';
import { ReferencedBlobs, withReferences } from '../../names/reference/referenced-blobs.js';
import { UnclassifiedBlobs } from '../../names/reference/unclassified-blobs.js';
import { BucketStore } from '../../store/bucket/bucket-store.js';
import { LocalStore } from '../../store/cas/local-store.js';
import { Holds } from '../../store/gc/holds.js';
import { Reachability } from '../../store/gc/reachability.js';
import { RetainingStore } from '../../store/gc/retaining-store.js';
import type { Referrer } from '../../store/gc/root.js';
import { UsageMeter } from '../../store/gc/usage.js';
import type { Replication } from '../backend/replication.js';
import { dataKinds } from '../data-kinds.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { collectionCheck, metadataTrustCheck, unclassifiedCheck } from '../health/retention-checks.js';
import type { Closers } from '../open/closers.js';
import type { OpenedNodes } from '../open/follow-nodes.js';
import { type Cache, type CacheDeps, evictedBucket, promising } from '../open/open-cache.js';
import type { SharedNumbers } from '../threads/worker-services.js';
import { type CollectorComposition, composeCollector, composeMetadataGuard } from './collector.js';

export interface RetentionDeps
  extends CacheDeps,
    Pick<CollectorComposition, 'background' | 'kv' | 'knownMetadata' | 'scansAll'> {
  /** This server's own, or that of its bucket. */
  readonly own: BlobStore;
  /** Undefined where other servers keep nothing for this one. */
  readonly copies: Replication | undefined;
  readonly nodes: Pick<OpenedNodes, 'rows'>;
  readonly cache: Cache | undefined;
  readonly numbers: SharedNumbers;
  readonly monitor: Pick<HealthMonitor, 'add'>;
  /** Closes what is opened here. */
  readonly closers: Closers;
}

export interface RetentionComposition {
  /** The blobs as clients see them: those that something needs are not deleted. */
  readonly retaining: RetainingStore;
  readonly holds: Holds;
  /** Whether other servers delete blobs of this store, too. */
  isShared(): boolean;
  /** What RetentionService works on. */
  readonly calls: RetentionCalls;
}

const unclassifiedAdvice =
  'blobs that Cairn 0.2.0 stored under their SHA-256 may be git-lfs objects, and stay until `cairn gc --evict-unclassified`';

/** Whether there are notes beside the blobs. A store that the caller has handed in has none. */
export function hasKeyRecords(store: BlobStore): store is LocalStore | BucketStore {
  return store instanceof LocalStore || store instanceof BucketStore;
}

export async function composeRetention(deps: RetentionDeps): Promise<RetentionComposition> {
  const { kv, clock, own, copies, cache, numbers, closers } = deps;
  const blobs = copies?.store ?? new BatchingStore(own);
  const kinds = dataKinds.roots({ store: blobs, kv });
  const byMetadata = new Reachability({ kv, clock, kinds });
  // A restore of etcd, also under running servers, interrupts the watch of these rows.
  const { rows } = deps.nodes;
  if (deps.config.meta === 'etcd') closers.add(rows.onChange(() => rows.isCurrent || byMetadata.forget()));
  const referenced = copies?.referenced ?? (hasKeyRecords(own) ? new ReferencedBlobs(own.keyRecords) : undefined);
  const needed = referenced === undefined ? byMetadata : withReferences(byMetadata, referenced);
  // Also a node without gateways must not collect the values of keys on other nodes.
  const findReferenced = async (some: readonly BlobHash[]) => {
    const found = copies?.isReplicated ? copies.clusterNotes.replicated.findReferences(some) : referenced?.find(some);
    return ((await found) ?? []).map(({ blob }) => blob);
  };
  const shared = () => (own instanceof BucketStore ? own : copies?.isReplicated ? copies.sweeps : undefined);
  const guard = await composeMetadataGuard({
    ...deps,
    refuseForgetful() {
      if (own instanceof BucketStore) own.refuseForgetful();
    },
  });
  const distrust = async (isAsked = false) => {
    // On a bucket, a rebuild may have withdrawn the trust, or another node may have been told to restore it.
    if (guard.refusal !== undefined || (isAsked && own instanceof BucketStore)) await guard.verify().catch(() => {});
    return guard.refusal;
  };
  deps.monitor.add(metadataTrustCheck(distrust));
  const release = (need: Referrer) => collector.release(need);
  const holds = new Holds(numbers.holds, release);
  const retaining = new RetainingStore({
    ...{ store: promising(blobs, numbers), needed, findReferenced, holds, clock, kv, shared },
    onReleased: release,
    distrust,
  });
  const listNotes: RetentionCalls['listNotes'] = async (after, limit) => {
    if (copies?.isReplicated) return copies.clusterNotes.groups.list(after);
    return hasKeyRecords(own) && own.keyRecords.count > 0 ? own.keyRecords.list(after, limit) : [];
  };
  const unclassified = new UnclassifiedBlobs({ kv, clock, listNotes, leaseSeconds: cache?.leases.seconds ?? 0 });
  const referrersOf = async (blob: BlobHash) => {
    const root = await retaining.referrersOf(blob);
    if (root !== undefined || cache === undefined || !(await unclassified.find()).has(blob)) return root;
    return 'a SHA-256 alias of Cairn 0.2.0, which may name a git-lfs object';
  };
  // What the last process has promised is known before anything is collected.
  if (cache !== undefined && hasKeyRecords(own)) {
    await cache.start({
      ...{ store: own instanceof BucketStore ? evictedBucket(own) : own, retaining },
      protectedBlobs: () => guard.verify().then(() => unclassified.find()),
      evictCollectable: async (some) =>
        some.length === 0 ? [] : retaining.sweep(await findReferenced(some), { evicts: true }),
      obstacle: () => guard.refusal?.message ?? (unclassified.bytes > 0 ? unclassifiedAdvice : undefined),
    });
    closers.add(() => cache.close());
    deps.monitor.add(unclassifiedCheck(unclassified, cache.evictor));
  }
  const isSuspended = () => guard.refusal !== undefined || (own instanceof BucketStore && own.isForgetful);
  const collector = composeCollector(
    { ...deps, store: blobs, listCandidates: copies?.listCandidates, retaining, isSuspended },
    guard,
  );
  deps.monitor.add(collectionCheck(collector));
  closers.add(() => collector.close());
  return {
    retaining,
    holds,
    isShared: () => shared() !== undefined,
    calls: {
      collector,
      pins: new Pins({ store: blobs, retention: retaining, kv, clock }),
      usage: new UsageMeter({ kv, store: blobs, kinds }),
      ...{ referrersOf, listNotes, unclassified },
      async writeNotes(keyRecords) {
        if (!hasKeyRecords(own)) throw new CairnError('failed_precondition', 'the store of this server keeps no notes');
        await mergeNotes(copies?.isReplicated ? copies.clusterNotes.replicated : own.keyRecords, keyRecords);
      },
      checkMetadata: () => guard.verify(),
      async beginHold(ofAll) {
        const ends = [holds.begin(ofAll), await copies?.shareHold()];
        return () => {
          for (const end of ends) end?.();
        };
      },
    },
  };
}
