// Simulates a cluster whose nodes come and go while clients write, read and delete. Invariants: an acknowledged write
// stays readable, and at the end every blob is on its replicas.

import { resultWithin } from '../../../src/base/async/result-within.js';
import { Semaphore } from '../../../src/base/async/semaphore.js';
import { sleep } from '../../../src/base/clock.js';
import { type BlobHash, type Digest, hashHex } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { clusterLimits } from '../../../src/base/limits/cluster.js';
import type { BlobHandle, BlobStore } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { absent, prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { pinRoots } from '../../../src/names/pin/pin-roots.js';
import { Pins } from '../../../src/names/pin/pins.js';
import { claimRoots } from '../../../src/savings/claim-rows.js';
import type { StoreChunked } from '../../../src/store/copy/copy-target.js';
import type { StoredForms } from '../../../src/store/copy/stored-forms.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { Holds, shareHolds } from '../../../src/store/gc/holds.js';
import { Reachability } from '../../../src/store/gc/reachability.js';
import { RetainingStore } from '../../../src/store/gc/retaining-store.js';
import { holdersOf, TwoPhaseDeletes } from '../../../src/store/replicated/delete/two-phase-delete.js';
import { NodeStores } from '../../../src/store/replicated/peers/node-stores.js';
import { FollowedMap } from '../../../src/store/replicated/placement/followed-map.js';
import { loseStore, recordStoreId } from '../../../src/store/replicated/placement/lost-store.js';
import { partitionOf, placementKey } from '../../../src/store/replicated/placement/placement.js';
import { PlacementController } from '../../../src/store/replicated/placement/placement-controller.js';
import type { DataNode } from '../../../src/store/replicated/placement/placement-target.js';
import { StaleMarks, staleMarksPrefix } from '../../../src/store/replicated/placement/stale-marks.js';
import { type GenerationRecord, StoreGeneration } from '../../../src/store/replicated/placement/store-generation.js';
import { Tombstones } from '../../../src/store/replicated/quorum/tombstones.js';
import { Rebalancer } from '../../../src/store/replicated/repair/rebalancer.js';
import type { DeleteParticipant } from '../../../src/store/replicated/replica/delete-participant.js';
import { LocalReplica } from '../../../src/store/replicated/replica/local-replica.js';
import { ReplicatedStore } from '../../../src/store/replicated/replicated-store.js';
import { readEach } from '../cluster/memory-cluster.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { DelayedStore } from '../stores/delayed-store.js';
import { MemoryStore } from '../stores/memory-store.js';
import { noRetentionHooks, noWriteHooks } from '../stores/no-hooks.js';
import { trusted } from '../stores/trusted.js';
import { tasksOn } from '../time/tasks.js';
import { TurnClock } from '../time/turn-clock.js';
import { randomSplit, type SeededRandom } from './random.js';

const replicationFactor = 3;

/** Error codes that clients may get when nodes fail. */
export const lossCodes: readonly string[] = [
  'unavailable',
  'timeout',
  'no_node',
  'too_few_replicas',
  'replication_failed',
  'conflict',
  'canceled',
];

/** Faults under which a node keeps running. */
export const sicknesses = ['stalled disk', 'slow link', 'no calls out', 'no calls in', 'full disk'] as const;
type Sickness = (typeof sicknesses)[number];

const slowLinkMilliseconds = 2000;
/** While one node is sick: the longest write and read through another node, and the longest on average. */
const progressMillisecondsMax = { each: 12_000, mean: 500 } as const;

interface Machine {
  sickness?: Sickness | undefined;
  readonly name: string;
  store: BlobStore;
  /** How often the store was replaced. */
  storeTurn: number;
  /** The generation file in its data directory. */
  generation: GenerationRecord | undefined;
  /** Blocks writes to the generation file while the node closes, to simulate a kill. */
  isKilled: boolean;
  /** Partitioned from all other nodes. */
  isSilent: boolean;
  /**
   * A frozen node does nothing until this resolves, like a process after SIGSTOP. It then handles the calls that
   * queued.
   */
  thawed: Promise<void>;
  isFrozen: boolean;
  isOnline: boolean;
  use: DataNode['use'];
  node: SimulatedNode | undefined;
}

/** The process on a machine. */
export interface SimulatedNode {
  readonly replicated: ReplicatedStore;
  /** What clients use. */
  readonly retaining: RetainingStore;
  readonly holds: Holds;
  readonly pins: Pins;
  readonly local: LocalReplica;
  readonly map: FollowedMap;
  readonly mover: Rebalancer;
  close(): Promise<void>;
}

interface Blob {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  state: 'present' | 'absent' | 'unknown';
  isBusy: boolean;
}

/** The stores of the machines, and what each process runs on top of its store. */
export interface SimulatedDisks {
  /** An empty store, or a copy of another one. */
  open(original?: BlobStore): Promise<BlobStore>;
  formsOf?(store: BlobStore): StoredForms;
  storeChunkedAt?(nodeId: string): StoreChunked | undefined;
  idOf?(store: BlobStore): string;
  /** Returns a function that ends the process. That returns the store as the next process finds it. */
  start?(node: SimulatedNode, store: BlobStore, kv: KvStore, rows: FollowedRows): () => Promise<BlobStore>;
}

const memoryDisks: SimulatedDisks = {
  async open(original = new MemoryStore()) {
    const copy = new MemoryStore();
    for (const digest of await original.list({ limit: 1000 })) {
      const [[bytes], [kept]] = await Promise.all([
        readEach(original, [digest]),
        original.stat([digest.hash], { intent: 'keep' }),
      ]);
      if (bytes !== undefined) await copy.write(bytes, { collectable: kept === undefined || undefined });
    }
    return copy;
  },
};

/** Bugs that the simulation must detect. */
export type PlantedBug = 'holds are not asked for' | 'roots are stored in any epoch';

export class SimulatedCluster {
  readonly #random: SeededRandom;
  readonly #bug: PlantedBug | undefined;
  readonly clock = new TurnClock(10);
  readonly machines = new Map<string, Machine>();
  readonly #listeners = new Set<() => void>();
  readonly #blobs: Blob[];
  #kv!: LevelKv;
  isOver = false;
  /** While the nemesis runs, metadata calls also fail occasionally. */
  #isTroubled = false;
  #addedCount = 0;
  /** How often a node detected that its store was rolled back. */
  rollbacksCount = 0;
  readonly agreesOnOrders = true;
  readonly errors: unknown[] = [];
  /** May be replaced before `open`. */
  disks = memoryDisks;

  constructor(random: SeededRandom, bug?: PlantedBug) {
    this.#random = random;
    this.#bug = bug;
    this.#blobs = Array.from({ length: 40 }, () => {
      const bytes = random.bytes(random.between(1, 2000));
      return { bytes, digest: digestBlob(bytes), state: 'absent', isBusy: false };
    });
  }

  async open(count: number): Promise<void> {
    this.#kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'meta');
    for (let i = 0; i < count; i++) await this.#add();
    await this.until('a placement', () => this.anyNode().map.placement.bits > 0);
    if (process.env.LOG) console.error(this.clock.now() % 1e8, 'placed');
  }

  async #add(sickness?: Sickness): Promise<Machine> {
    const name = `n${this.#addedCount++}`;
    const machine: Machine = {
      name,
      sickness,
      store: await this.disks.open(),
      storeTurn: 0,
      isSilent: false,
      isOnline: true,
      use: 'open',
      node: undefined,
      thawed: Promise.resolve(),
      isFrozen: false,
      generation: undefined,
      isKilled: false,
    };
    this.machines.set(name, machine);
    await this.#start(machine);
    this.#nodesChanged();
    return machine;
  }

  #nodesChanged(): void {
    for (const listener of this.#listeners) listener();
  }

  async #start(machine: Machine): Promise<void> {
    const { clock } = this;
    const { name: self } = machine;
    let isClosed = false;
    const kv = through(this.#kv, async (work) => {
      if (isClosed) throw new CairnError('unavailable', 'the process has ended');
      // Add occasional latency, so that other nodes win races.
      if (this.#random.chance(0.05)) await sleep(clock, this.#random.between(0, 1000));
      await machine.thawed;
      return work();
    });
    const onFailed = (error: unknown) => {
      if (!(error instanceof CairnError)) this.errors.push(error);
    };
    const storeId = this.disks.idOf?.(machine.store) ?? `${machine.storeTurn}`;
    await recordStoreId(kv, self, storeId);
    machine.isKilled = false;
    const generation = await StoreGeneration.open({
      hasLostRecords: false,
      kv,
      clock,
      onFailed,
      clusterId: 'simulated',
      nodeId: self,
      storeId,
      file: {
        read: async () => machine.generation,
        async write(record) {
          if (machine.isKilled) throw new CairnError('unavailable', 'the process is gone');
          machine.generation = record;
        },
      },
      onRolledBack: () => this.rollbacksCount++,
    });
    const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed });
    const map = new FollowedMap({
      self,
      rows,
      nodes: {
        find: (nodeId) => {
          const found = this.machines.get(nodeId);
          return found && { isOnline: found.isOnline, zone: '', state: 'online' };
        },
        list: () => [],
        onChange: (listener) => {
          this.#listeners.add(listener);
          return () => this.#listeners.delete(listener);
        },
      },
    });
    const local = new LocalReplica({
      store: new DelayedStore(machine.store, { write: () => this.#awaitDisk(machine) }),
      map,
      clock,
      onDeleteLost: (blobs) => staleMarks.mark(() => holdersOf(map.placement, blobs)),
    });
    const of = (nodeId: string): BlobStore => {
      if (nodeId === self) return local;
      const other = this.machines.get(nodeId);
      return through(other?.node?.local, (work) => this.#call(machine, other, work));
    };
    const nodes = new NodeStores({ of, clock });
    const staleMarks = new StaleMarks({
      map,
      clock,
      kv: through(kv, async (work) => {
        // Simulate a leaderless metadata store that outlasts the caller's timeout.
        if (this.#isTroubled && this.#random.chance(0.1))
          throw new CairnError('unavailable', 'the metadata store has no leader');
        return work();
      }),
    });
    const tombstones = new Tombstones({ kv, map, random: this.#random });
    const replicated = new ReplicatedStore({ map, nodes, staleMarks, tombstones, clock });
    const tasks = tasksOn(clock, onFailed);
    const mover = new Rebalancer({
      map,
      nodes,
      local,
      staleMarks,
      tombstones,
      clock,
      kv,
      replicated,
      tasks,
      needsComparison: generation.needsComparison,
      random: this.#random,
      throttle: async () => {},
      transfers: new Semaphore(clusterLimits.copiesConcurrencyMax),
      formsAt: (nodeId) => {
        const other = this.machines.get(nodeId);
        const forms = other && this.disks.formsOf?.(other.store);
        return forms && through(forms, (work) => this.#call(machine, other, work));
      },
      acceptedForms: () => ({ takesFrames: true, storeChunked: this.disks.storeChunkedAt?.(self) }),
      readMany: (nodeId, digests) => nodes.call(nodeId, (store) => readEach(store, digests)),
      keyRecords: { backfill: async () => {}, leave: async () => {}, hasLocal: async () => false },
      hasPreexistingBlobs: () => false,
      onInPlace: async () => {},
      isExpected: (nodeId) => ![undefined, 'lost'].includes(this.machines.get(nodeId)?.use),
      writesSettled: async (blobs) => {
        const { placementRevision } = map;
        const running = [...this.machines.values()].flatMap(({ node }) => node ?? []);
        await Promise.all(running.map((node) => node.replicated.settled(blobs, placementRevision)));
      },
    });
    const controller = new PlacementController({
      kv,
      tasks,
      compare: () => absent(textKey('cluster/steward')),
      beginsPlacing: async () => {},
      state: () => {
        // Usually one node acts as coordinator, and sometimes two.
        const isTurn = [...this.machines.values()].find((each) => each.node !== undefined)?.name === self;
        if (!isTurn && !this.#random.chance(0.05)) return undefined;
        const target = {
          nodes: [...this.machines.values()].map(({ name, use, node }) => ({
            nodeId: name,
            zone: '',
            weight: 1,
            use,
            isFull: node?.mover.isOutOfSpace === true,
          })),
          replicationFactor,
          bits: 3,
          isStale: (nodeId: string, partition: number) => map.isStale(nodeId, partition),
          backfillsPerNodeMax: 4,
        };
        return { row: rows.get(placementKey), placement: map.placement, reports: map.reports, target, holders: [] };
      },
    });
    const random = this.#random;
    const sweeps = new TwoPhaseDeletes({
      map,
      staleMarks,
      tombstones,
      clock,
      random,
      changes: replicated.changes,
      clientNodes: async () =>
        [...this.machines.values()]
          .filter(({ isOnline }) => isOnline && this.#bug !== 'holds are not asked for')
          .map(({ name }) => name),
      nodeOf: (nodeId) => {
        const other = this.machines.get(nodeId);
        return through(deleteParticipant(other?.node), (work) =>
          nodeId === self ? work() : this.#call(machine, other, work),
        );
      },
    });
    const sharedHolds = shareHolds();
    const holds = new Holds(sharedHolds, () => {});
    const retaining = new RetainingStore({
      ...noRetentionHooks,
      trust: trusted,
      store: new LeasingStore({ store: replicated, leases: undefined, holds: sharedHolds }),
      reachability: new Reachability({
        kv,
        clock,
        kinds: [pinRoots(replicated), claimRoots({ store: replicated, kv })],
      }),
      clock,
      holds,
      shared: () => sweeps,
      kv: this.#bug === 'roots are stored in any epoch' ? withoutCompares(kv) : kv,
    });
    machine.node = {
      replicated,
      retaining,
      holds,
      pins: new Pins({ ...noWriteHooks, store: replicated, retention: retaining, kv, clock }),
      local,
      map,
      mover,
      async close() {
        await controller.close();
        await mover.close();
        await retaining.close();
        await generation.close(mover.isCompared);
        map.close();
        await rows.close();
        isClosed = true;
        if (endProcess !== undefined) machine.store = await endProcess();
      },
    };
    const endProcess = this.disks.start?.(machine.node, machine.store, kv, rows);
    mover.start();
    generation.start({ changesCount: () => local.changesCount, isReplica: () => true });
    controller.reconcile();
  }

  async #awaitDisk(machine: Machine): Promise<void> {
    if (machine.sickness === 'full disk') throw new CairnError('no_space', 'the disk is full');
    while (machine.sickness === 'stalled disk') await sleep(this.clock, 100);
  }

  /** Fails if either node is unreachable, even after the call has taken effect. */
  async #call(from: Machine, to: Machine | undefined, work: () => Promise<unknown>): Promise<unknown> {
    await from.thawed;
    const refuseSilence = () => {
      if (to?.node !== undefined && !from.isSilent && !to.isSilent) return;
      throw new CairnError('unavailable', 'the node does not respond');
    };
    if (from.sickness === 'no calls out' || to?.sickness === 'no calls in') await this.#timeout();
    if (from.sickness === 'slow link' || to?.sickness === 'slow link') await sleep(this.clock, slowLinkMilliseconds);
    refuseSilence();
    const working = to!.thawed.then(work);
    working.catch(() => {});
    try {
      const result = to!.isFrozen ? await Promise.race([working, this.#timeout()]) : await working;
      await from.thawed;
      refuseSilence();
      return result;
    } catch (error) {
      // A real node keeps no blob open for a caller that has missed the response.
      working.then((result) => (result as Partial<BlobHandle> | undefined)?.close?.()).catch(() => {});
      throw error;
    }
  }

  async #timeout(): Promise<never> {
    await sleep(this.clock, 3000);
    throw new CairnError('timeout', 'the node takes too long');
  }

  async #stop(machine: Machine): Promise<void> {
    const { node } = machine;
    machine.node = undefined;
    await node?.close();
  }

  anyNode(): SimulatedNode {
    const running = [...this.machines.values()].flatMap(({ node }) => node ?? []);
    return this.#random.pick(running);
  }

  async until(what: string, isTrue: () => boolean | Promise<boolean>): Promise<void> {
    const end = this.clock.monotonic() + 600_000;
    while (!(await isTrue())) {
      if (this.clock.monotonic() > end) throw new Error(`timed out waiting for ${what}`);
      await sleep(this.clock, 100);
    }
  }

  async client(): Promise<void> {
    while (!this.isOver) {
      const free = this.#blobs.filter(({ isBusy }) => !isBusy);
      const blob = this.#random.pick(free);
      blob.isBusy = true;
      try {
        await this.#use(blob, this.anyNode().replicated);
      } catch (error) {
        if (!lossCodes.includes(errorCode(error))) throw error;
      } finally {
        blob.isBusy = false;
      }
      await sleep(this.clock, this.#random.between(0, 50));
    }
  }

  async #use(blob: Blob, store: BlobStore, what = this.#random.below(10)): Promise<void> {
    const { bytes, digest } = blob;
    if (what < 4) {
      blob.state = 'unknown';
      if (what === 0) {
        const [result] = await store.writeMany([{ digest, bytes }]);
        if (result instanceof CairnError) throw result;
      } else if (what === 1) {
        await store.write(bytes, { expect: digest });
      } else {
        const pieces = async function* (cut: readonly Uint8Array[]) {
          yield* cut;
        };
        await store.write(pieces(randomSplit(this.#random, bytes, 700)), what === 2 ? { expect: digest } : {});
      }
      blob.state = 'present';
    } else if (what < 5) {
      blob.state = 'unknown';
      await store.delete([digest.hash]);
      blob.state = 'absent';
    } else if (what < 7) {
      const [stat] = await store.stat([digest.hash], { intent: 'keep' });
      if (stat !== undefined) blob.state = 'present';
    } else {
      await this.#read(blob, store);
    }
  }

  async #read({ digest, bytes, state }: Blob, store: BlobStore): Promise<void> {
    const handle = await store.open(digest.hash);
    if (handle === undefined) {
      if (state === 'present') throw new Error(`${hashHex(digest.hash)} was acknowledged, and is gone`);
      return;
    }
    const read = await handle.read({ start: 0, end: digest.size }).finally(() => handle.close());
    if (Buffer.compare(read, bytes) !== 0) throw new Error(`${hashHex(digest.hash)} has other bytes`);
  }

  /** Injects one fault at a time, never more than the replication factor tolerates. */
  async nemesis(rounds: number): Promise<void> {
    this.#isTroubled = true;
    for (let round = 0; round < rounds; round++) {
      await sleep(this.clock, this.#random.between(100, 3000));
      const machine = this.#random.pick([...this.machines.values()].filter(({ use }) => use === 'open'));
      const what = this.#random.below(11);
      if (process.env.LOG) console.error(this.clock.now() % 1e8, 'nemesis', what, machine.name);
      if (what === 0) {
        machine.isSilent = true;
        await sleep(this.clock, this.#random.between(100, 20_000));
        machine.isSilent = false;
      } else if (what === 1) {
        await this.#stop(machine);
        await sleep(this.clock, this.#random.between(100, 10_000));
        await this.#start(machine);
      } else if (what === 2) {
        await this.#stop(machine);
        machine.isOnline = false;
        this.#nodesChanged();
        await sleep(this.clock, this.#random.between(100, 20_000));
        machine.isOnline = true;
        await this.#start(machine);
        this.#nodesChanged();
      } else if (what === 5) {
        let thaw = () => {};
        machine.isFrozen = true;
        machine.thawed = new Promise((resolve) => {
          thaw = resolve;
        });
        await sleep(this.clock, this.#random.between(100, 100_000));
        machine.isFrozen = false;
        thaw();
      } else if (what === 3 && this.machines.size < 7) {
        await this.#add();
      } else if (what === 4) {
        // The disk is lost, and a new machine replaces this one.
        await this.settled();
        await this.#stop(machine);
        machine.isOnline = false;
        machine.use = 'lost';
        machine.store = await this.disks.open();
        this.#nodesChanged();
        await this.#add();
        await this.settled();
      } else if (what === 6) {
        await this.settled();
        await this.loseDisk(machine.name);
        await this.settled();
      } else if (what >= 7) {
        await this.settled();
        if (what === 7) await this.#goBack(machine);
        else if (what === 8) await this.#drain(machine);
        else await this.#remove(machine, what === 9 ? 'forget' : 'replace');
        await this.settled();
      }
    }
    this.#isTroubled = false;
    this.isOver = true;
  }

  /** Makes one machine sick for a while. Throws unless a client of another one makes progress without any error. */
  async sicken(sickness: Sickness): Promise<void> {
    const [clock, random] = [this.clock, this.#random];
    await this.settled();
    const machines = [...this.machines.values()].filter(({ use }) => use === 'open');
    const sick = random.pick(machines);
    const store = random.pick(machines.filter((other) => other !== sick)).node!.replicated;
    sick.sickness = sickness;
    const roundsCount = 60;
    let total = 0;
    for (let round = 0; round < roundsCount; round++) {
      const bytes = random.bytes(random.chance(0.1) ? 70_000 : 100);
      const blob: Blob = { bytes, digest: digestBlob(bytes), state: 'absent', isBusy: false };
      const began = clock.monotonic();
      const using = this.#use(blob, store, random.below(4)).then(() => this.#read(blob, store));
      if (
        !(await resultWithin(
          clock,
          progressMillisecondsMax.each,
          using.then(() => true),
        ))
      )
        throw new Error(`a call hangs while ${sick.name} has ${sickness}`);
      total += clock.monotonic() - began;
      this.#blobs.push(blob);
      await sleep(clock, random.between(0, 200));
    }
    sick.sickness = undefined;
    if (total / roundsCount > progressMillisecondsMax.mean)
      throw new Error(`a call takes ${total / roundsCount} ms while ${sick.name} has ${sickness}`);
  }

  /** Replaces a lost machine with one whose disk is full, and adds another. Throws unless the repair ends without the full one. */
  async repairBesideFullDisk(): Promise<void> {
    // The clients fill the partitions first.
    await sleep(this.clock, 3000);
    await this.settled();
    const lost = this.#random.pick([...this.machines.values()]);
    await this.#stop(lost);
    Object.assign(lost, { isOnline: false, use: 'lost' });
    const full = await this.#add('full disk');
    await sleep(this.clock, 5000);
    const added = await this.#add();
    await this.until('a repair beside a full disk', () => {
      const replicas = this.anyNode().map.placement.partitions.flatMap((partition) => partition.replicas);
      return replicas.includes(added.name) && !replicas.includes(lost.name);
    });
    full.sickness = undefined;
  }

  /** Rolls a machine's store back to a snapshot. Another machine may be partitioned in the meantime. */
  async #goBack(machine: Machine): Promise<void> {
    const random = this.#random;
    const others = [...this.machines.values()].filter((other) => other !== machine && other.use === 'open');
    const away = random.chance(0.5) ? random.pick(others) : undefined;
    const isStopped = random.chance(0.3);
    if (isStopped) await this.#stop(machine);
    const putBack = await this.snapshot(machine.name);
    if (isStopped) await this.#start(machine);
    if (away !== undefined) away.isSilent = true;
    const isNoticed = random.chance(0.5);
    await sleep(this.clock, isNoticed ? 10_000 : 300);
    await putBack();
    if (away === undefined) return;
    away.isSilent = false;
    if (isNoticed) return;
    // A blob that both machines have is kept, even if it was deleted in that window.
    await sleep(this.clock, 5000);
    for (const blob of this.#blobs) if (blob.state === 'absent') blob.state = 'unknown';
  }

  /** Snapshots a machine's data directory. The returned function kills the node and restarts it from the snapshot. */
  async snapshot(name: string): Promise<() => Promise<void>> {
    const machine = this.machines.get(name)!;
    const { generation, store } = machine;
    const copy = await this.disks.open(store);
    return async () => {
      machine.isKilled = true;
      await this.#stop(machine);
      Object.assign(machine, { store: copy, generation });
      await this.#start(machine);
    };
  }

  /** Drains a machine for a while, even if no other machine can take its blobs. */
  async #drain(machine: Machine): Promise<void> {
    machine.use = 'draining';
    this.#nodesChanged();
    await sleep(this.clock, this.#random.between(100, 20_000));
    machine.use = 'open';
    this.#nodesChanged();
  }

  /** Takes a machine out of the cluster. It comes back later: with its blobs if it was forgotten, else with an empty disk. */
  async #remove(machine: Machine, command: 'forget' | 'replace'): Promise<void> {
    await this.#stop(machine);
    if (command === 'replace') {
      await loseStore(this.#kv, machine.name);
      const store = await this.disks.open();
      Object.assign(machine, { store, storeTurn: machine.storeTurn + 1, generation: undefined });
    }
    this.machines.delete(machine.name);
    this.#nodesChanged();
    await sleep(this.clock, this.#random.between(100, 20_000));
    await this.#start(machine);
    this.machines.set(machine.name, machine);
    this.#nodesChanged();
  }

  /** A machine loses its disk, and comes back with an empty one. */
  async loseDisk(name: string): Promise<void> {
    const machine = this.machines.get(name)!;
    await this.#stop(machine);
    machine.store = await this.disks.open();
    machine.storeTurn++;
    machine.generation = undefined;
    await sleep(this.clock, this.#random.between(100, 10_000));
    await this.#start(machine);
  }

  /** Counts the stale marks in the metadata. */
  async countStale(): Promise<number> {
    return (await this.#kv.range(prefixRange(textKey(staleMarksPrefix)))).items.length;
  }

  /** Lets time pass without faults. */
  async peace(milliseconds: number): Promise<void> {
    await sleep(this.clock, milliseconds);
    this.isOver = true;
  }

  async settled(): Promise<void> {
    await this.until('every blob to be in its place', async () => {
      const { map } = this.anyNode();
      const nodes = [...this.machines.values()].filter(({ use }) => use === 'open').map(({ name }) => name);
      if ([...this.machines.values()].some(({ node }) => node?.mover.isCompared === false)) return false;
      if (map.reports.length > 0) return false;
      return map.placement.partitions.every(
        ({ replicas, joining, leaving }, partition) =>
          replicas.length === replicationFactor &&
          joining.length === 0 &&
          leaving.every((name) => !nodes.includes(name)) &&
          replicas.every((name) => nodes.includes(name) && !map.isStale(name, partition)),
      );
    });
  }

  async isKeptAnywhere(blob: BlobHash): Promise<boolean> {
    const stores = [...this.machines.values()].filter(({ use }) => use === 'open').map(({ store }) => store);
    const stats = await Promise.all(stores.map((store) => store.stat([blob], { intent: 'keep' })));
    return stats.some(([stat]) => stat !== undefined);
  }

  async check(): Promise<void> {
    // A node that has just returned has yet to report its blobs of other partitions.
    await sleep(this.clock, 5000);
    await this.settled();
    const { map } = this.anyNode();
    for (const blob of this.#blobs) {
      const { digest, state } = blob;
      const { replicas } = map.placement.partitions[partitionOf(map.placement, digest.hash)]!;
      const holders: string[] = [];
      for (const { name, store, use } of this.machines.values()) {
        if (use === 'open' && (await store.stat([digest.hash]))[0] !== undefined) holders.push(name);
      }
      const isRight =
        state === 'unknown' ||
        (state === 'absent' && holders.length === 0) ||
        (state === 'present' && replicas.every((name) => holders.includes(name)));
      if (!isRight)
        throw new Error(`${hashHex(digest.hash)} is ${state}, belongs to ${replicas}, and is on ${holders}`);
      if (state === 'present') await this.#read(blob, this.anyNode().replicated);
    }
  }

  async close(): Promise<void> {
    for (const machine of this.machines.values()) await this.#stop(machine);
    await this.#kv.close();
    this.clock.stop();
  }
}

/** A proxy that routes each method call through `call`. */
function through<T extends object>(target: T | undefined, call: (work: () => Promise<unknown>) => Promise<unknown>): T {
  return new Proxy({} as T, {
    get: (_, name) => {
      const method = (...args: unknown[]) => {
        // The node was down at lookup, although it may be up by now.
        if (target === undefined) throw new CairnError('unavailable', 'the node is down');
        return (target as Record<PropertyKey, (...args: unknown[]) => unknown>)[name]!(...args);
      };
      return name === 'watch' ? method : (...args: unknown[]) => call(async () => method(...args));
    },
  });
}

function deleteParticipant(node: SimulatedNode | undefined): DeleteParticipant | undefined {
  return (
    node && {
      prepare: (...sweep) => node.local.prepare(...sweep),
      commit: (...sweep) => node.local.commit(...sweep),
      findHeld: (parts) => node.retaining.findHeld(parts),
    }
  );
}

function withoutCompares(kv: KvStore): Pick<KvStore, 'get' | 'txn'> {
  return { get: (...key) => kv.get(...key), txn: ({ success }) => kv.txn({ success }) };
}
