// Files, uploads and named trees over a garbage-collected store, all in memory.

import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { type Random, systemRandom } from '../../../src/base/random.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import type { Chunking } from '../../../src/format/chunk/chunking.js';
import type { FileSystem } from '../../../src/lib/log/file-system.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import type { RowDb } from '../../../src/meta/row-db.js';
import { NumberedFiles } from '../../../src/names/block/numbered-files.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { UploadSessions } from '../../../src/names/file/session/upload-sessions.js';
import { Pins } from '../../../src/names/pin/pins.js';
import { LiveStreams, type LiveStreamsDeps } from '../../../src/names/stream/live-streams.js';
import { streamKeys } from '../../../src/names/stream/stream-rows.js';
import { TreeNames } from '../../../src/names/tree/tree-names.js';
import { dataKinds } from '../../../src/server/data-kinds.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { Collector, type CollectorDeps } from '../../../src/store/gc/collector.js';
import { Holds, type SharedHolds, shareHolds } from '../../../src/store/gc/holds.js';
import { MarksFile } from '../../../src/store/gc/marks-file.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import { RetainingStore, type RetainingStoreDeps } from '../../../src/store/gc/retaining-store.js';
import { UsageMeter } from '../../../src/store/gc/usage.js';
import type { KnownMetadata, KnownMetadataStorage } from '../../../src/store/trust/known-metadata.js';
import { StoreTrust } from '../../../src/store/trust/store-trust.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { MemoryStaging } from '../stores/memory-staging.js';
import { MemoryStore } from '../stores/memory-store.js';
import { noRetentionHooks, noWriteHooks } from '../stores/no-hooks.js';
import { tasksOn } from '../time/tasks.js';

/** Chunks are small, so that small files have many. */
const smallChunks = { kind: 'fastcdc', averageBytes: 1024 } as const;

export interface RetainedDeps<Plain extends BlobStore>
  extends Partial<Pick<CollectorDeps, 'onCollected' | 'scansAll'>> {
  /** Receives the errors of background collections. */
  readonly onFailed?: (error: unknown) => void;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly chunking?: Chunking | undefined;
  readonly plain: Plain;
  /** Wraps the plain store; by default in a `LeasingStore` that honours holds. */
  readonly adapt?: (plain: Plain, holds: SharedHolds) => BlobStore;
  readonly rows?: RowDb | undefined;
  /** Metadata of another engine, instead of `rows`. */
  readonly kv?: KvStore | undefined;
  readonly storage?: KnownMetadataStorage | undefined;
  /** Where `saveMarks` writes, in `/data`. */
  readonly marksFs?: FileSystem | undefined;
  /** A kind of GC root to omit. */
  readonly forgets?: 'trees' | undefined;
  /** Wraps the reachability check. */
  readonly adaptReachability?: ((reachability: Reachability) => RetainingStoreDeps['reachability']) | undefined;
}

export function openRetained(deps: Partial<RetainedDeps<MemoryStore>> = {}) {
  return openRetainedOver({ plain: new MemoryStore(), ...deps });
}

/** An in-memory `KnownMetadataStorage`. */
export function memoryStorage(): KnownMetadataStorage {
  let known: KnownMetadata | undefined;
  const write = async (next: KnownMetadata) => {
    known = next;
  };
  return { read: async () => known, write, advance: write };
}

export async function openMemoryKv(rows: RowDb = new MemoryRowDb()): Promise<LevelKv> {
  return new LevelKv(await KvState.open(rows), 'test');
}

export async function openRetainedOver<Plain extends BlobStore>({
  clock = systemClock,
  random = systemRandom,
  chunking = smallChunks,
  plain,
  adapt = (store, holds) => new LeasingStore({ store, leases: undefined, holds }),
  rows = new MemoryRowDb(),
  kv: given,
  storage = memoryStorage(),
  forgets,
  marksFs,
  adaptReachability = (reachability) => reachability,
  ...callbacks
}: RetainedDeps<Plain>) {
  const kv: KvStore = given ?? (await openMemoryKv(rows));
  const kinds = dataKinds.roots({ store: plain, kv }).filter(({ prefix }) => !(forgets && prefix.startsWith('tree/')));
  const trust = new StoreTrust({
    kv,
    clusterId: 'test',
    nodeId: 'test',
    isExternal: false,
    evidence: { knownMetadata: storage, log: { loss: undefined, acceptLoss: async () => {} } },
    tables: { refuseDamaged: async () => {} },
  });
  const file =
    marksFs &&
    new MarksFile({
      fs: marksFs,
      directory: '/data',
      kv,
      random,
      kinds,
      release: 'test',
      verifyMetadata: () => trust.verify(),
      onIgnored: () => {},
    });
  const reachability = new Reachability({ kv, clock, kinds, file });
  const shared = shareHolds(64);
  const holds = new Holds(shared, (need) => collector.release(need));
  const store = new RetainingStore({
    ...noRetentionHooks,
    store: adapt(plain, shared),
    reachability: adaptReachability(reachability),
    holds,
    clock,
    kv,
    trust,
    onReleased: (need) => collector.release(need),
  });
  const collector: Collector = new Collector({
    store: plain,
    retaining: store,
    clock,
    tasks: tasksOn(clock, callbacks.onFailed),
    trust,
    scansAll: () => true,
    onAccepted: () => reachability.forget(),
    onCollected: () => {},
    ...callbacks,
  });
  const budget = new ByteBudget(64 << 20);
  const deps = { ...noWriteHooks, store, retention: store, kv, clock, random, chunking, budget };
  return {
    plain,
    kv,
    store,
    collector,
    reachability,
    holds,
    storage,
    saveMarks: () => store.runExclusive(() => reachability.save()),
    usage: new UsageMeter({ kv, store: plain, kinds }),
    files: new NamedFiles(deps),
    uploads: new UploadSessions({ ...deps, staging: new MemoryStaging(), isShared: () => false }),
    names: new TreeNames(deps),
    numbered: new NumberedFiles(deps),
    pins: new Pins(deps),
    /** Opens the live streams of one node that shares this store. The caller closes them. */
    async streamsOf(nodeId: string, special: Partial<LiveStreamsDeps> = {}): Promise<LiveStreams> {
      const streams = new LiveStreams({
        ...deps,
        nodeId,
        standsInFor: () => false,
        diskSpace: async () => ({ totalBytes: 0, freeBytes: 0 }),
        rows: await FollowedRows.open({ kv, clock, prefix: streamKeys.tailsPrefix, onFailed: () => {} }),
        announce: (change, key) => ({ kind: 'put', key: textKey('announced'), value: Buffer.from(`${change} ${key}`) }),
        tasks: tasksOn(clock),
        ...special,
      });
      streams.startSweeping();
      return streams;
    },
  };
}
