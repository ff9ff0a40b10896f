// Chunk sharing in the simulated cluster. Each replica converts its own copy, with chunks that are on any nodes, while GC
// runs and nodes crash, freeze, lose their disks and return with old copies of them.

import { expect } from 'vitest';
import { sleep } from '../../../src/base/clock.js';
import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { clusterLimits } from '../../../src/base/limits/cluster.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import type { FollowedRows } from '../../../src/meta/followed-rows.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { ChunkWritingStore } from '../../../src/savings/chunk-writing-store.js';
import { claimRetryMilliseconds } from '../../../src/savings/claim-tracker.js';
import { Savings } from '../../../src/savings/savings.js';
import type { NodeView } from '../../../src/server/backend/follow-nodes.js';
import { localSavings } from '../../../src/server/backend/local-backend.js';
import { replicatedSavings, takesChunked } from '../../../src/server/backend/replicated-savings.js';
import type { Replication } from '../../../src/server/backend/replication.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { localForms } from '../../../src/store/copy/local-forms.js';
import { partitionOf } from '../../../src/store/replicated/placement/placement.js';
import type { ClusterListOptions } from '../../../src/store/replicated/read/list-partitions.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import { SharingClients, type SharingNode } from '../../savings/sharing-clients.js';
import { openStoreOn } from '../../support/content/converted-blobs.js';
import { listClaims, savingsSettings, unhindered } from '../../support/servers/saving-server.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';
import {
  lossCodes,
  SimulatedCluster,
  type SimulatedDisks,
  type SimulatedNode,
} from '../../support/simulation/simulated-cluster.js';
import { watchAssertions } from '../../support/simulation/watch-assertions.js';
import { tasksOn } from '../../support/time/tasks.js';

watchAssertions();

/** Local stores on disks that lose power whenever their process ends. */
class SavingDisks implements SimulatedDisks {
  readonly running = new Map<string, SharingNode & { readonly kv: KvStore }>();
  readonly #disks = new Map<BlobStore, Disk>();

  constructor(
    private readonly cluster: SimulatedCluster,
    private readonly random: SeededRandom,
  ) {}

  async open(original?: BlobStore): Promise<BlobStore> {
    const seed = this.random.below(1e9);
    const disk = original === undefined ? emptyDisk(seed) : crashDisk(this.#disks.get(original)!, seed);
    const store = await openStoreOn(disk, { clock: this.cluster.clock, random: seededRandom(seed) });
    this.#disks.set(store, disk);
    return store;
  }

  formsOf(store: BlobStore) {
    return localForms(store, (store as LocalStore).encodings);
  }

  storeChunkedAt(nodeId: string) {
    return this.running.get(nodeId)?.savings.storeChunkedReplica;
  }

  idOf(store: BlobStore): string {
    return (store as LocalStore).encodings.writer;
  }

  start({ map, local, replicated, retaining }: SimulatedNode, store: BlobStore, kv: KvStore, rows: FollowedRows) {
    const { clock, errors } = this.cluster;
    const disk = store as LocalStore;
    const replicasOf = (hash: BlobHash) => map.placement.partitions[partitionOf(map.placement, hash)]!.replicas;
    const replication = {
      map,
      local,
      store: replicated,
      writeEach: replicated.writeEach.bind(replicated),
      isReplicated: true,
      replicaInfo: { replicasOf },
      agentOf: (nodeId: string) => this.running.get(nodeId)!.savings,
    } as unknown as Replication;
    const list = () =>
      Array.from(this.running.keys(), (nodeId) => ({ nodeId, isOnline: true, capabilities: [takesChunked] }));
    const nodeView = { rows, nodes: { list } } as unknown as NodeView;
    const savings = new Savings({
      ...unhindered,
      kv,
      clock,
      retaining,
      store: retaining,
      blobs: replicated,
      config: { ...savingsSettings, nodeId: map.self, coldAfterSeconds: 10 },
      backend: replicatedSavings(localSavings(disk), disk, replication, nodeView),
      tasks: tasksOn(clock, (error) => error instanceof CairnError || errors.push(error)),
    });
    savings.start();
    this.running.set(map.self, { store: retaining, stack: new ChunkWritingStore(retaining), local: disk, savings, kv });
    return async () => {
      this.running.delete(map.self);
      const restarted = this.open(store);
      await Promise.all([savings.close(), store.close()]);
      return restarted;
    };
  }
}

async function collect({ store }: SharingNode): Promise<void> {
  const options: ClusterListOptions = { collectableOnly: true, everywhere: true, limit: 1000 };
  await store.sweep((await store.list(options)).map(({ hash }) => hash));
}

/** Returns the forms in which blobs were read. */
async function simulate(
  random: SeededRandom,
  faultsCount: number,
  hasFirstEdits: boolean,
): Promise<ReadonlySet<string | undefined>> {
  const cluster = new SimulatedCluster(random);
  const { clock } = cluster;
  const disks = new SavingDisks(cluster, random);
  cluster.disks = disks;
  // An old copy of a disk may bring back a blob that has just been deleted.
  const world = { clock, keepMilliseconds: Infinity, readsAfterDelete: false, deletesAreFinal: faultsCount === 0 };
  const clients = new SharingClients({ ...world, hasFirstEdits }, random);
  const anyNode = () => random.pick([...disks.running.values()]);
  const repeat = async (work: (node: SharingNode) => Promise<void>, restMillisecondsMax: number) => {
    while (!cluster.isOver) {
      await work(anyNode()).catch((error: unknown) => {
        if (!lossCodes.includes(errorCode(error))) throw error;
      });
      await sleep(clock, random.between(0, restMillisecondsMax));
    }
  };
  try {
    await cluster.open(random.between(3, 5));
    await cluster.settled();
    await Promise.all([
      faultsCount > 0 ? cluster.nemesis(faultsCount) : cluster.peace(20_000),
      ...[1, 2, 3].map(() => repeat((node) => clients.step(node), 500)),
      repeat(collect, 500),
    ]);
    await sleep(clock, clusterLimits.pendingDeleteMilliseconds);
    await cluster.settled();
    await clients.checkAll(anyNode());
    expect([...disks.running.values()].filter(({ local }) => faultsCount === 0 && local.damagedCount > 0)).toEqual([]);

    await anyNode().store.delete(clients.blobs.map(({ digest }) => digest.hash));
    await sleep(clock, 5000);
    // After faults, some claims wait for the daily check.
    for (const { savings } of faultsCount > 0 ? disks.running.values() : []) await savings.runStep('check-claims', {});
    await sleep(clock, 2 * claimRetryMilliseconds);
    expect((await listClaims(anyNode().kv)).map(({ writer }) => writer)).toEqual([]);
    await collect(anyNode());
    expect((await anyNode().store.list({ limit: 1000 })).map(({ hash }) => hashHex(hash))).toEqual([]);
    expect(cluster.errors).toEqual([]);
    return clients.forms;
  } finally {
    cluster.isOver = true;
    await cluster.close();
  }
}

for (const [title, faultsCount, hasFirstEdits] of [
  ['replicas convert their blobs during GC, and free all chunks in the end', 0, false],
  ['loses no chunked blob while nodes fail and are replaced', 3, false],
  ['replicas convert the base of a first edit during GC', 0, true],
  ['loses no base of a first edit while nodes fail and are replaced', 3, true],
] as const) {
  const forms = new Set<string | undefined>();
  const round = async (random: SeededRandom) => {
    for (const form of await simulate(random, faultsCount, hasFirstEdits)) forms.add(form);
  };
  itRandom(title, 2, round, () => expect(forms).toContain(hasFirstEdits ? 'converted base' : 'chunked'));
}
