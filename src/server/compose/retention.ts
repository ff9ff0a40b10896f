// Builds the main thread's store stack, and around it everything that decides which blobs stay: GC roots, holds, the
// collector, and in a cache the evictor. Chunk sharing belongs here too, because it has GC roots of its own.

import { namesOutputs } from '../../api/gateway/outputs-of-value.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { RetentionDeps as RetentionCalls } from '../../api/rpc/services/retention-service.js';
import { ReadHolds } from '../../api/trees/read-holds.js';
import { ChangeToken } from '../../backup/change-token.js';
import { fingerprintsOf } from '../../backup/fingerprint.js';
import type { Closers } from '../../base/async/closers.js';
import { Listeners } from '../../base/async/listeners.js';
import type { BlobHash } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Task } from '../../base/tasks/task.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { type CollectAndSaveDeps, collectAndSave } from '../../collect/collect-and-save.js';
import { type OwnStepsDeps, ownSteps } from '../../collect/own-steps.js';
import { type StandaloneDeps, sweepStandalone } from '../../collect/standalone-blobs.js';
import type { NodeSteps, OtherNodeSteps } from '../../collect/steps.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { KeyMigration, type KeyMigrationDeps, requestMigration } from '../../names/cache-key/key-migration.js';
import { mergeKeyRecords } from '../../names/cache-key/merge-key-records.js';
import { withCacheKeys } from '../../names/cache-key/referenced-blobs.js';
import { isUnclassifiedAlias } from '../../names/cache-key/target.js';
import { UnclassifiedBlobs } from '../../names/cache-key/unclassified-blobs.js';
import type { DeletedFiles } from '../../names/file/deleted-files.js';
import type { KeyQuotas } from '../../names/namespace/key-quotas.js';
import { Pins } from '../../names/pin/pins.js';
import { ChunkEviction } from '../../savings/evict-chunked.js';
import type { Savings } from '../../savings/savings.js';
import { claimedChunks } from '../../savings/stored-sizes.js';
import { evictDamaged } from '../../store/eviction/damage-evictor.js';
import type { EvictionStores } from '../../store/eviction/eviction-scan.js';
import { type CollectOptions, Collector } from '../../store/gc/collector.js';
import { Holds } from '../../store/gc/holds.js';
import { MarksFile } from '../../store/gc/marks-file.js';
import { MarksSaver } from '../../store/gc/marks-saver.js';
import { Reachability } from '../../store/gc/reachability.js';
import { RetainingStore } from '../../store/gc/retaining-store.js';
import type { Referrer, RootKind } from '../../store/gc/root.js';
import { UsageMeter } from '../../store/gc/usage.js';
import { CheckedTables } from '../../store/trust/checked-tables.js';
import { StoreTrust } from '../../store/trust/store-trust.js';
import type { Cache } from '../backend/open-cache.js';
import { writeSpace } from '../backend/write-space.js';
import { engineOf } from '../config/config.js';
import { dataKinds } from '../data-kinds.js';
import { brokenNamesCheck, collectionCheck, trustCheck, unclassifiedCheck } from '../health/retention-checks.js';
import { version } from '../version.js';
import type { KeyScanner } from './cache-keys.js';
import { type CacheLossesDeps, settleCacheLosses } from './cache-losses.js';
import type { Foundation } from './foundation.js';
import { composeSavings } from './savings.js';
import { storeStack } from './store-stack.js';
import { composeWriteOnce } from './write-once.js';

export interface RetentionDeps
  extends CacheLossesDeps,
    Pick<EvictionStores, 'unneededFinder'>,
    Pick<OwnStepsDeps, 'sweepUploads'> {
  readonly keyScanner: KeyScanner;
  readonly metrics: Metrics;
  readonly cache: Cache | undefined;
  readonly keyQuotas: KeyQuotas;
}

export interface RetentionComposition {
  /** The top of the store stack. */
  readonly store: BlobStore;
  /** The stack's delete guard, which also commits GC roots. */
  readonly retaining: RetainingStore;
  /** Takes the deletes of workers. */
  readonly deleter: Pick<BlobStore, 'delete'>;
  readonly holds: Holds;
  /** Undefined for a tier. */
  readonly savings: Savings | undefined;
  /** This node's steps of `cairn gc`. Undefined for a tier. */
  readonly steps: NodeSteps | undefined;
  /** This server's vote in the two-phase deletes of other servers. */
  findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<BlobHash[]>;
  /** Call this before the node joins its cluster. */
  beforeJoin(): Promise<void>;
  /**
   * Starts the collector, and returns what RetentionService calls. The collector runs full scans only while `scansAll`
   * returns true.
   */
  startCollector(scansAll: () => boolean, deletedFiles: DeletedFiles): Omit<RetentionCalls, 'cacheKeys'>;
  /** The caller closes the task. A tier has none. */
  startMigration(scansAll: () => boolean, keyWriter: KeyMigrationDeps['keyWriter']): Task | undefined;
}

const unclassifiedAdvice =
  'blobs that Cairn 0.2.0 stored under their SHA-256 may be git-lfs objects, and are kept until `cairn gc --evict-unclassified`';

export async function composeRetention(deps: RetentionDeps): Promise<RetentionComposition> {
  const { config, logger, kv, clock, backend, cache, numbers, monitor, trust, unneededFinder } = deps;
  const { blobs, keyRecords, gc } = backend;
  const closers = deps.closers.reserve();

  const kinds = dataKinds.roots({ store: blobs, kv });
  const { reachability: byMetadata, keepMarks } = composeMarks(deps, kinds, trust);
  const reachability = withCacheKeys(byMetadata, keyRecords.referenced);
  const findReferenced = async (candidates: readonly BlobHash[]) =>
    (await keyRecords.referencedAnywhere.find(candidates)).map(({ blob }) => blob);

  const released = new Listeners<[Referrer]>();
  const onReleased = (referrer: Referrer) => released.emit(referrer);
  const forced = new Listeners();
  const holds = new Holds(numbers.holds, onReleased);
  const { store, guard: retaining } = storeStack({
    ...deps,
    backend: blobs,
    space: writeSpace(
      config,
      backend.hasOnlyCopies || config.bucket !== undefined,
      cache?.reclaimer ?? backend.disk?.gate,
    ),
    blobBytesMax: config.cache?.blobBytesMax,
    leases: cache?.leases,
    isRemote: backend.hasOnlyCopies,
    guardDeletes: (store) =>
      new RetainingStore({
        store,
        reachability,
        findReferenced,
        holds,
        clock,
        kv,
        onReleased,
        trust,
        shared: gc.twoPhaseDelete,
        findLeased: (some) => cache?.use.findUsed(some, Number.NEGATIVE_INFINITY) ?? [],
        onForced: () => forced.emit(),
      }),
  });

  keepMarks(retaining, closers);

  const savings = backend.savings && composeSavings({ ...deps, store, retaining }, backend.savings);
  const chunked = savings && { backend: backend.savings!, claims: savings.claims, tracker: savings.tracker };
  if (savings !== undefined && config.chunkSharing) backend.replication?.storeChunkedWith(savings.storeChunkedReplica);
  forced.add(() => savings?.tracker.scheduleCheck());
  closers.add(() => savings?.close());

  const listNotes: RetentionCalls['listNotes'] = (after, limit) => keyRecords.list(after, limit);
  const unclassified = new UnclassifiedBlobs({ kv, clock, listNotes, leaseSeconds: cache?.leases.seconds ?? 0 });
  /** Set once the collector runs. */
  let freeSpared: EvictionStores['freeSpared'];
  // The cache loads the leases of the previous process before the collector can delete anything.
  if (cache !== undefined) {
    const chunks = chunked && new ChunkEviction({ ...chunked, retaining, clock });
    const protectedBlobs = () => trust.verify().then(() => unclassified.find());
    await cache.start({
      store: gc.evictable,
      retaining,
      protectedBlobs,
      reservedBlobs: async () => deps.keyQuotas.reserved(),
      unneededFinder: unneededFinder && {
        start: () => unneededFinder.start(),
        // A namespace above its quota must lose its keys before another one does.
        finish: () => deps.keyQuotas.finishTrims().then(() => unneededFinder.finish()),
      },
      freeSpared: async (bytes) => (await freeSpared?.(bytes)) ?? false,
      ...(chunks && { withChunks: (blobs, evict) => chunks.run(blobs, evict) }),
      obstacle: () => trust.refusal?.message ?? (unclassified.bytes > 0 ? unclassifiedAdvice : chunks?.obstacle),
    });
    closers.add(() => cache.close());
    const damageEviction =
      gc.damaged &&
      evictDamaged({
        ...deps,
        store: gc.damaged,
        blobs,
        retaining,
        protectedBlobs,
        leaseSeconds: cache.leases.seconds,
        isShared: () => gc.twoPhaseDelete() !== undefined,
        onEvicted: (blobs) => logger.warn({ blobs }, 'evicted damaged blobs that no name references'),
      });
    closers.add(() => damageEviction?.close());
    (backend.savings?.store ?? backend.disk?.encodings)?.uses.deferTo(cache.leases);
    monitor.add(unclassifiedCheck(unclassified, cache.evictor));
  }

  // Other nodes write blobs, and an external database can be restored, without this process noticing.
  const seesAllChanges = () => !backend.hasPeers() && !engineOf(config).isExternal;
  const changeToken = new ChangeToken({
    kv,
    clock,
    random: deps.random,
    kinds: dataKinds,
    storeGeneration: () => (seesAllChanges() ? backend.disk?.generation : undefined),
  });
  closers.add(() => changeToken.close());

  const readHolds = new ReadHolds({ store: blobs, retention: retaining, clock, cacheBytes: config.cache?.bytesMax });
  closers.add(() => readHolds.close());

  let migration: Task | undefined;
  const calls: Omit<RetentionCalls, 'collect' | 'cacheKeys'> = {
    listNotes,
    readHolds,
    unclassified: { allowEviction: () => unclassified.allowEviction().then(() => cache?.evictor.forgetObstacle()) },
    pins: new Pins({ store: blobs, retention: retaining, kv, clock, rules: deps.namespaces.rules }),
    usage: new UsageMeter({ kv, store: blobs, kinds, chunked: () => claimedChunks(kv, blobs) }),
    keys: deps.keyScanner.keys,
    async referrersOf(blob) {
      const root = await retaining.referrersOf(blob);
      if (root !== undefined || cache === undefined || !(await unclassified.find()).has(blob)) return root;
      return { kind: 'old_alias' };
    },
    async writeNotes(records) {
      // A restore can bring git-lfs objects that have no rows.
      if (records.some(({ bytes }) => isUnclassifiedAlias(bytes))) await deps.namesMark?.recordNames();
      await mergeKeyRecords(keyRecords, records);
      if (await requestMigration(kv, records)) migration?.wake();
    },
    fingerprints: (signal) => fingerprintsOf({ store: blobs, kv, kinds: dataKinds, listKeyRecords: listNotes }, signal),
    changeToken: () => changeToken.current(),
    checkMetadata: () => trust.verify(),
    async beginHold(ofAll) {
      const ends = [holds.begin(ofAll), await backend.replication?.shareHold()];
      return () => {
        for (const end of ends) end?.();
      };
    },
  };

  const steps = savings && ownSteps({ savings, backend: backend.savings!, sweepUploads: deps.sweepUploads });
  const others = (): OtherNodeSteps[] =>
    (backend.savings?.replicas()?.others ?? []).map(({ nodeId, isOnline }) => ({
      nodeId,
      isOnline,
      runStep: (...step) => backend.replication!.agentOf(nodeId).runStep(...step),
    }));
  const startCollector = (scansAll: () => boolean, deletedFiles: DeletedFiles) => {
    const collector = new Collector({
      ...deps,
      store: blobs,
      listCandidates: gc.listCandidates,
      retaining,
      scansAll,
      onAccepted: () => byMetadata.forget(),
      onCollected: (collected) => logger.info(collected, 'garbage collection deleted unreferenced blobs'),
    });
    released.add((referrer) => collector.release(referrer));
    collector.start();
    // While GC is suspended, a purge would free nothing.
    const dropSpared = async (bytes: number) => {
      const hasPurged = trust.state === 'trusted' && (await deletedFiles.purgeBytes(bytes));
      if (hasPurged)
        logger.warn('purged deleted files before the end of their grace period, because a write lacks space');
      return hasPurged;
    };
    freeSpared = async (bytes) => (await dropSpared(bytes)) && collector.collectReleased().then(() => true);
    backend.disk?.gate?.attach({
      hasten: () => collector.hasten(),
      hasPeers: () => backend.hasPeers(),
      sparedBytes: () => deletedFiles.bytes(),
      dropSpared,
    });
    const expiry = deletedFiles.startSweeping(deps.tasks, scansAll);
    closers.add(() => expiry.close());
    monitor.add(collectionCheck(collector));
    if (gc.areSomeDeleted !== undefined) monitor.add(brokenNamesCheck(byMetadata));
    closers.add(() => collector.close());
    savings?.start();
    const { keys, removedBlobs } = deps.keyScanner;
    if (chunked === undefined || steps === undefined || removedBlobs === undefined)
      return { ...calls, collect: (options: CollectOptions) => collector.collectAll(options) };
    const standalone: StandaloneDeps = {
      store: blobs,
      retaining,
      keys,
      removedBlobs,
      unclassified,
      chunked: () => claimedChunks(kv, blobs),
      hasStandaloneBlobs: (key) => cache !== undefined || namesOutputs(key),
    };
    const collecting: CollectAndSaveDeps = {
      collector,
      others,
      backend: chunked.backend,
      self: steps,
      purgeDeletedFiles: () => deletedFiles.purgeUntil(Number.POSITIVE_INFINITY),
      hasClaims: () => chunked.claims.count > 0,
      sweepStandalone: (...sweep) => sweepStandalone(standalone, ...sweep),
    };
    const collect: RetentionCalls['collect'] = (options) => collectAndSave(collecting, options);
    return { ...calls, collect };
  };
  const isMetadataWhole = () => trust.metadataDoubt === undefined && trust.state !== 'metadata-incomplete';
  const hasChunkedBlobs = () => (backend.savings?.store.chunkedCount ?? 0) > 0;
  /** Whether another server's collector may not see this store's claims: the metadata has lost them. */
  const mayMissClaims = () => engineOf(config).isShared && !isMetadataWhole();
  const guardWriteOnce = composeWriteOnce(deps);
  return {
    store: guardWriteOnce(store),
    deleter: guardWriteOnce(retaining),
    retaining,
    holds,
    savings,
    steps,
    startCollector,
    startMigration(scansAll, keyWriter) {
      if (backend.hasOnlyCopies) return undefined;
      migration = new KeyMigration({
        kv,
        keyRecords,
        keyWriter,
        store: deps.keyScanner.reading.blobs,
        mayRun: () => deps.releaseGate.areAllUpgraded(),
        onMigrated: (keys) => logger.info({ keys }, 'migrated cache keys to their present form'),
      }).start(deps.tasks, scansAll);
      return migration;
    },
    findHeld: async (blobs, areStandalone) =>
      trust.vetoesDeletes || deps.releaseGate.obstacle() !== undefined || (hasChunkedBlobs() && mayMissClaims())
        ? [...blobs]
        : retaining.findHeld(blobs, areStandalone),
    async beforeJoin() {
      // With other metadata than before, this store's chunks have no claims, and other nodes would collect them.
      // After a loss in the log, the claims bring the chunked blobs back.
      if (trust.state === 'log-lost' || (!isMetadataWhole() && hasChunkedBlobs())) {
        await savings
          ?.runStep('check-claims', {})
          .catch((err: unknown) => logger.warn({ err }, 'claiming chunks failed'));
      }
      const wasSuspended = trust.refusal !== undefined;
      await settleCacheLosses(deps, () => byMetadata.forget()).catch((err: unknown) =>
        logger.warn({ err }, 'checking whether this cache has had names failed'),
      );
      if (trust.refusal !== undefined) logger.warn(trust.refusal.message);
      else if (wasSuspended) await cache?.evictor.forgetObstacle();
    },
  };
}

interface MarksComposition {
  readonly reachability: Reachability;
  /** Starts their upkeep. Add the closers of everything that deletes blobs afterwards, so that it stops first. */
  keepMarks(retaining: Pick<RetainingStore, 'runExclusive'>, closers: Closers): void;
}

/** Builds the mark phase of GC: the marks, their file, and the events after which they cannot be trusted. */
function composeMarks(
  deps: Foundation,
  kinds: readonly RootKind[],
  trust: Pick<StoreTrust, 'verify'>,
): MarksComposition {
  const { config, logger, kv, clock, random, tasks } = deps;
  const file = new MarksFile({
    fs: nodeFileSystem,
    directory: config.data,
    kv,
    random,
    kinds,
    release: version,
    verifyMetadata: () => trust.verify(),
    onIgnored: (reason) => logger.info({ reason }, 'ignoring the saved GC marks'),
  });
  const reachability = new Reachability({ kv, clock, kinds, file, areSomeDeleted: deps.backend.gc.areSomeDeleted });
  return {
    reachability,
    keepMarks(retaining, closers) {
      const { rows } = deps.nodeView;
      if (engineOf(config).hasSilentRestores) closers.add(rows.onChange(() => rows.isCurrent || reachability.forget()));
      const saver = new MarksSaver({
        reachability,
        clock,
        tasks,
        runExclusive: (work) => retaining.runExclusive(work),
      });
      saver.start();
      closers.add(() => saver.close());
    },
  };
}

/** Builds the `StoreTrust` that everything which deletes must ask. */
export async function composeTrust(deps: Foundation): Promise<StoreTrust> {
  const { config, logger, kv, clock, random, backend, monitor } = deps;
  const trust = new StoreTrust({
    kv,
    clusterId: await ensureClusterId(kv, random),
    nodeId: config.nodeId,
    evidence: backend.gc.evidence,
    isExternal: engineOf(config).isExternal,
    tables: new CheckedTables({ clock, directories: deps.metadata.directories }),
  });
  // Records the current metadata before any collectable blob is written, so that a later rollback is detected.
  await trust.record().catch((err: unknown) => logger.warn({ err }, 'recording the state of the metadata failed'));
  // The loss of copies needs no operator's decision.
  if (backend.hasOnlyCopies) {
    await trust.acceptLoss();
    if (trust.metadataDoubt !== undefined) await trust.acceptMetadata();
  }
  monitor.add(trustCheck(trust));
  return trust;
}
