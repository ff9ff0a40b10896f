// An in-process cluster with in-memory stores, whose connections can be cut.

import { unlessCanceled } from '../../../src/base/async/interruptible.js';
import { Semaphore } from '../../../src/base/async/semaphore.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import type { Digest } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { clusterLimits } from '../../../src/base/limits/cluster.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { NodeStores } from '../../../src/store/replicated/peers/node-stores.js';
import type { ClusterMap } from '../../../src/store/replicated/placement/cluster-map.js';
import type { Placement } from '../../../src/store/replicated/placement/placement.js';
import {
  decodeStaleMarkKey,
  StaleMarks,
  staleMarksPrefix,
} from '../../../src/store/replicated/placement/stale-marks.js';
import { Tombstones } from '../../../src/store/replicated/quorum/tombstones.js';
import type { MoveDeps } from '../../../src/store/replicated/repair/backfill.js';
import { LocalReplica } from '../../../src/store/replicated/replica/local-replica.js';
import { ReplicatedStore } from '../../../src/store/replicated/replicated-store.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { seededRandom } from '../simulation/random.js';
import { MemoryStore } from '../stores/memory-store.js';

export interface MemoryClusterOptions {
  readonly names: readonly string[];
  readonly placement: Placement;
  readonly clock?: Clock;
  readonly openStore?: () => BlobStore;
}

/** Places each partition on `copies` consecutive nodes. */
export function roundPlacement(names: readonly string[], copies: number, bits = 3): Placement {
  const partitions = Array.from({ length: 2 ** bits }, (_, at) => ({
    replicas: Array.from({ length: copies }, (_, copy) => names[(at + copy) % names.length]!),
    joining: [],
    leaving: [],
  }));
  return { bits, partitions };
}

export class MemoryCluster {
  readonly names: readonly string[];
  readonly stores = new Map<string, BlobStore>();
  readonly kv: LevelKv;
  readonly staleMarks: StaleMarks;
  readonly tombstones: Tombstones;
  placement: Placement;
  /** Nodes that are unreachable but still considered up. */
  readonly silent = new Set<string>();
  /** Nodes that accept calls and never respond. */
  readonly hanging = new Set<string>();
  readonly down = new Set<string>();
  readonly inMaintenance = new Set<string>();
  readonly cutOff = new Set<string>();
  readonly withPreexistingBlobs = new Set<string>();
  readonly #staleMarks = new Set<string>();
  readonly #clock: Clock;

  private constructor(
    { names, placement, clock = systemClock, openStore = () => new MemoryStore() }: MemoryClusterOptions,
    kv: LevelKv,
  ) {
    this.names = names;
    this.placement = placement;
    this.kv = kv;
    this.staleMarks = new StaleMarks({
      kv,
      clock,
      map: { self: '', placementRevision: 0, isStale: () => false, onChange: () => () => {} },
    });
    this.tombstones = new Tombstones({ kv, map: this.mapAt(''), random: seededRandom(1) });
    this.#clock = clock;
    for (const name of names) this.stores.set(name, openStore());
  }

  static async open(options: MemoryClusterOptions): Promise<MemoryCluster> {
    return new MemoryCluster(options, new LevelKv(await KvState.open(new MemoryRowDb()), 'meta'));
  }

  /** The replicated store as seen from node `self`. */
  storeAt(self: string): ReplicatedStore {
    const of = (nodeId: string): BlobStore => {
      if (nodeId === self) return this.stores.get(nodeId)!;
      if (this.hanging.has(nodeId)) return hangingStore;
      return this.silent.has(nodeId) ? unreachable(nodeId) : this.stores.get(nodeId)!;
    };
    return new ReplicatedStore({
      map: this.mapAt(self),
      nodes: new NodeStores({ of, clock: this.#clock }),
      staleMarks: this.staleMarks,
      tombstones: this.tombstones,
      clock: this.#clock,
    });
  }

  /** The dependencies for backfill and hand-off on node `self`. */
  moveDepsAt(
    self: string,
    known: Partial<Pick<MoveDeps, 'isExpected' | 'hasPreexistingBlobs' | 'writesSettled'>> = {},
  ): MoveDeps {
    const map = this.mapAt(self);
    return {
      map,
      staleMarks: this.staleMarks,
      tombstones: this.tombstones,
      clock: this.#clock,
      random: seededRandom(1),
      local: new LocalReplica({ store: this.stores.get(self)!, map, clock: this.#clock, onDeleteLost: async () => {} }),
      nodes: new NodeStores({ of: (nodeId) => this.stores.get(nodeId)!, clock: this.#clock }),
      replicated: this.storeAt(self),
      throttle: async () => {},
      transfers: new Semaphore(clusterLimits.copiesConcurrencyMax),
      formsAt: () => undefined,
      acceptedForms: () => ({ takesFrames: false }),
      readMany: (nodeId, digests) => readEach(this.stores.get(nodeId)!, digests),
      keyRecords: { backfill: async () => {}, leave: async () => {}, hasLocal: async () => false },
      isExpected: () => true,
      hasPreexistingBlobs: () => false,
      writesSettled: async () => {},
      ...known,
    };
  }

  mapAt(self: string): ClusterMap {
    const cluster = this;
    return {
      self,
      get placement() {
        return cluster.placement;
      },
      get isCurrent() {
        return !cluster.cutOff.has(self);
      },
      isUp: (nodeId) => !this.down.has(nodeId),
      acceptsWrites: (nodeId) => !this.down.has(nodeId) && !this.inMaintenance.has(nodeId),
      absenceOf: (nodeId) => {
        if (!this.names.includes(nodeId)) return 'gone';
        if (this.down.has(nodeId)) return 'offline';
        return this.inMaintenance.has(nodeId) ? 'in maintenance' : undefined;
      },
      isStale: (nodeId, partition) => this.#staleMarks.has(`${nodeId}/${partition}`),
      get withPreexistingBlobs() {
        return [...cluster.withPreexistingBlobs];
      },
      revision: 0,
      placementRevision: 0,
      hasReported: () => false,
      distance: (nodeId) => (nodeId === self ? 0 : 2),
      onChange: () => () => {},
    };
  }

  /** Loads the stale marks into every node's map, and returns them as sorted `NAME/PARTITION` strings. */
  async readBehind(): Promise<string[]> {
    const { items } = await this.kv.range(prefixRange(textKey(staleMarksPrefix)));
    this.#staleMarks.clear();
    for (const { key } of items) {
      const missed = decodeStaleMarkKey(key);
      if (missed !== undefined) this.#staleMarks.add(`${missed.nodeId}/${missed.partition}`);
    }
    return [...this.#staleMarks].sort();
  }

  async close(): Promise<void> {
    await Promise.all([...this.stores.values()].map((store) => store.close()));
    await this.kv.close();
  }
}

/** As `RemoteStore.readMany`. */
export function readEach(
  store: Pick<BlobStore, 'open'>,
  digests: readonly Digest[],
): Promise<(Uint8Array | undefined)[]> {
  return Promise.all(
    digests.map(async ({ hash, size }) => {
      const handle = await store.open(hash);
      return handle?.read({ start: 0, end: size }).finally(() => handle.close());
    }),
  );
}

function unreachable(nodeId: string): BlobStore {
  return everyCall(async () => {
    throw new CairnError('unavailable', `${nodeId} does not respond`);
  });
}

const never = () => new Promise<never>(() => {});
const hangingStore: BlobStore = {
  ...everyCall(never),
  write: (_, options) => unlessCanceled(never(), options?.signal),
  writeMany: (_, options) => unlessCanceled(never(), options?.signal),
};

function everyCall(call: () => Promise<never>): BlobStore {
  return { stat: call, open: call, write: call, writeMany: call, delete: call, list: call, usage: call, close: call };
}
