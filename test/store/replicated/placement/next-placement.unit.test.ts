// Placement steps in a cluster whose nodes join, leave, miss writes and return. The invariant: each acknowledged blob
// is always on a majority of its partition's replicas.

import { describe, expect, it } from 'vitest';
import { nextPlacement } from '../../../../src/store/replicated/placement/next-placement.js';
import { majority, type Placement } from '../../../../src/store/replicated/placement/placement.js';
import { firstPlacement, withFilled, withLeft } from '../../../../src/store/replicated/placement/placement-events.js';
import { type DataNode, possibleReplicas } from '../../../../src/store/replicated/placement/placement-target.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';

/** A model of a cluster, in which blobs are just numbers. */
class ModelCluster {
  nodes: DataNode[];
  replicationFactor: number;
  placement: Placement;
  readonly staleMarks = new Set<string>();
  /** By the first 16 bits of their hashes. */
  readonly #acknowledged = new Map<number, number[]>();
  readonly #blobs = new Map<string, Set<number>>();
  readonly #filled = new Set<number>();
  #written = 0;

  constructor(nodes: readonly DataNode[], replicationFactor: number, holders: readonly string[] = []) {
    this.nodes = [...nodes];
    this.replicationFactor = replicationFactor;
    this.placement = firstPlacement(this.target, holders);
  }

  get target() {
    const isStale = (nodeId: string, partition: number) => this.staleMarks.has(`${nodeId}/${partition}`);
    return { nodes: this.nodes, replicationFactor: this.replicationFactor, backfillsPerNodeMax: 3, isStale };
  }

  #acknowledgedIn(partition: number): number[] {
    const width = 2 ** (16 - this.placement.bits);
    return [...this.#acknowledged].flatMap(([bits, blobs]) => (Math.floor(bits / width) === partition ? blobs : []));
  }

  blobsOf(nodeId: string): Set<number> {
    const blobs = this.#blobs.get(nodeId) ?? new Set();
    this.#blobs.set(nodeId, blobs);
    return blobs;
  }

  isUp(nodeId: string): boolean {
    const use = this.nodes.find((node) => node.nodeId === nodeId)?.use;
    return use === 'open' || use === 'draining';
  }

  change(nodeId: string, change: Partial<DataNode>): void {
    this.nodes = this.nodes.map((node) => (node.nodeId === nodeId ? { ...node, ...change } : node));
  }

  step(): boolean {
    const before = this.placement;
    this.placement = nextPlacement(before, this.target, this.#filled);
    this.#filled.clear();
    return this.placement !== before;
  }

  /** Offline nodes miss the write, and so do some random others. */
  write(random: SeededRandom, bits: number): void {
    const blob = this.#written++;
    const partition = bits >> (16 - this.placement.bits);
    const { replicas, joining } = this.placement.partitions[partition]!;
    const reached = [...replicas, ...joining].filter((nodeId) => this.isUp(nodeId) && !random.chance(0.1));
    for (const nodeId of reached) this.blobsOf(nodeId).add(blob);
    if (replicas.filter((nodeId) => reached.includes(nodeId)).length < majority({ replicas })) return;
    for (const nodeId of [...replicas, ...joining]) {
      if (!reached.includes(nodeId)) this.staleMarks.add(`${nodeId}/${partition}`);
    }
    this.#acknowledged.set(bits, [...(this.#acknowledged.get(bits) ?? []), blob]);
  }

  /** Backfills a node's replica of a partition. Returns false if the online replicas may lack blobs. */
  fill(nodeId: string, partition: number): boolean {
    const { replicas } = this.placement.partitions[partition]!;
    const there = replicas.filter((other) => this.isUp(other));
    const isWhole =
      there.length >= majority({ replicas }) || there.some((other) => !this.staleMarks.has(`${other}/${partition}`));
    const isFull = this.nodes.some((node) => node.nodeId === nodeId && node.isFull);
    if (!this.isUp(nodeId) || !isWhole || isFull) return false;
    for (const blob of this.#acknowledgedIn(partition)) {
      if (there.some((other) => this.blobsOf(other).has(blob))) this.blobsOf(nodeId).add(blob);
    }
    this.staleMarks.delete(`${nodeId}/${partition}`);
    return true;
  }

  /** Each node finishes and reports its moves with the given probability. */
  work(random: SeededRandom, probability: number): boolean {
    let isDone = false;
    for (const [partition, { replicas, joining, leaving }] of this.placement.partitions.entries()) {
      for (const nodeId of replicas) {
        if (!this.staleMarks.has(`${nodeId}/${partition}`) || !random.chance(probability)) continue;
        isDone = this.fill(nodeId, partition) || isDone;
      }
      for (const nodeId of joining) {
        if (!random.chance(probability) || !this.fill(nodeId, partition)) continue;
        this.placement = withFilled(this.placement, partition, nodeId);
        this.#filled.add(partition);
        isDone = true;
      }
      for (const nodeId of leaving) {
        if (!random.chance(probability) || !this.isUp(nodeId)) continue;
        for (const blob of this.#acknowledgedIn(partition)) this.blobsOf(nodeId).delete(blob);
        this.staleMarks.delete(`${nodeId}/${partition}`);
        this.placement = withLeft(this.placement, partition, nodeId);
        isDone = true;
      }
    }
    return isDone;
  }

  /** Runs steps and moves until the placement is stable. */
  settle(random: SeededRandom): number {
    for (let rounds = 0; rounds < 2000; rounds++) {
      const isChanged = this.step();
      if (!this.work(random, 1) && !isChanged) return rounds;
    }
    throw new Error('the placement does not come to rest');
  }

  /** The acknowledged blobs that are on fewer than a majority of their replicas. */
  lost(): number[] {
    return this.placement.partitions.flatMap(({ replicas }, partition) =>
      this.#acknowledgedIn(partition).filter(
        (blob) => replicas.filter((nodeId) => this.blobsOf(nodeId).has(blob)).length < majority({ replicas }),
      ),
    );
  }

  /** The partitions whose move from a fuller node to an emptier one would improve the balance. */
  unevenGroups(): number[] {
    const loads = this.loads();
    const canTake = ({ nodeId, weight }: DataNode, from: string) => {
      const { weight: fromWeight } = this.nodes.find((other) => other.nodeId === from)!;
      return (loads.get(from)! - 0.5) / fromWeight > (loads.get(nodeId)! + 0.5) / weight;
    };
    return [...this.placement.partitions.keys()].filter((partition) => {
      const { replicas } = this.placement.partitions[partition]!;
      const others = this.nodes.filter(({ nodeId }) => !replicas.includes(nodeId));
      return replicas.some((from) => others.some((other) => canTake(other, from)));
    });
  }

  /** The number of partitions of each node. */
  loads(): Map<string, number> {
    const loads = new Map(this.nodes.map(({ nodeId }) => [nodeId, 0]));
    for (const nodeId of this.placement.partitions.flatMap(({ replicas }) => replicas)) {
      loads.set(nodeId, loads.get(nodeId)! + 1);
    }
    return loads;
  }
}

const node = (nodeId: string, change: Partial<DataNode> = {}): DataNode => {
  return { nodeId, zone: '', weight: 1, use: 'open', ...change };
};
const nodes = (count: number, change: Partial<DataNode> = {}) =>
  Array.from({ length: count }, (_, i) => node(`${change.zone ?? 'n'}-${i}`, change));
const racks = (...counts: number[]) => counts.flatMap((count, i) => nodes(count, { zone: `rack${i}` }));

/** Changes a stable cluster, lets it settle, and returns how many replicas that created. */
function copiesMade(cluster: ModelCluster, change: () => void): number {
  cluster.settle(seededRandom(1));
  const before = cluster.placement.partitions;
  change();
  cluster.settle(seededRandom(1));
  const added = cluster.placement.partitions.map(
    ({ replicas }, i) => replicas.filter((nodeId) => !before[i]!.replicas.includes(nodeId)).length,
  );
  return added.reduce((sum, count) => sum + count, 0);
}

describe('a stable placement', () => {
  it.each([
    { name: 'equal nodes', given: nodes(10), share: () => 1 / 10 },
    {
      name: 'nodes of different capacity',
      given: [...nodes(6), ...nodes(3, { zone: '', weight: 4 }).map((each, i) => ({ ...each, nodeId: `big${i}` }))],
      share: ({ weight }: DataNode) => weight / 18,
    },
    { name: 'racks', given: racks(4, 4, 4), share: () => 1 / 12 },
    {
      name: 'a node too large for its share',
      given: [...nodes(4), node('huge', { weight: 100 })],
      share: ({ weight }: DataNode) => (weight === 100 ? 1 / 3 : 1 / 6),
    },
  ])('each node has its share: $name', ({ given, share }) => {
    const cluster = new ModelCluster(given, 3);
    cluster.settle(seededRandom(1));
    const loads = cluster.loads();
    const replicationFactor = 3 * cluster.placement.partitions.length;
    const strays = given.filter((each) => Math.abs(loads.get(each.nodeId)! - replicationFactor * share(each)) > 1);
    expect(strays.map(({ nodeId }) => [nodeId, loads.get(nodeId)])).toEqual([]);
  });

  it('has no two replicas in one rack while other racks are available', () => {
    const given = racks(5, 3, 2, 2);
    const cluster = new ModelCluster(given, 3);
    cluster.settle(seededRandom(1));
    const rackOf = new Map(given.map(({ nodeId, zone }) => [nodeId, zone]));
    const together = cluster.placement.partitions.filter(
      ({ replicas }) => new Set(replicas.map((nodeId) => rackOf.get(nodeId))).size < 3,
    );
    expect(together).toEqual([]);
  });
});

describe('a full node', () => {
  function withFullJoiner(count: number): ModelCluster {
    const cluster = new ModelCluster(nodes(count), 3);
    cluster.nodes.push(node('full'));
    cluster.step();
    cluster.change('full', { isFull: true });
    cluster.settle(seededRandom(1));
    return cluster;
  }
  const joiners = ({ placement }: ModelCluster) => [...new Set(placement.partitions.flatMap(({ joining }) => joining))];

  it('keeps a repair only until a node with space can take it', () => {
    const cluster = withFullJoiner(2);
    expect(joiners(cluster)).toEqual(['full']);
    cluster.nodes.push(node('new'));
    cluster.settle(seededRandom(1));
    expect(cluster.loads().get('new')).toBe(cluster.placement.partitions.length);
  });

  it('loses the joins that only improve the balance', () => {
    expect(joiners(withFullJoiner(3))).toEqual([]);
  });

  it('gives partitions to a new node', () => {
    const cluster = new ModelCluster(nodes(3, { isFull: true }), 3);
    expect(copiesMade(cluster, () => cluster.nodes.push(node('new')))).toBe(0.75 * cluster.placement.partitions.length);
  });
});

describe('moves no more than needed', () => {
  it('a new node gets its share, and nothing else moves', () => {
    const cluster = new ModelCluster(nodes(8), 3);
    const moved = copiesMade(cluster, () => cluster.nodes.push(node('new')));
    const share = Math.floor((3 * cluster.placement.partitions.length) / 9);
    expect([moved, cluster.loads().get('new')]).toEqual([share, share]);
  });

  it('the replicas of a lost node are recreated, and nothing else moves', () => {
    const cluster = new ModelCluster(nodes(8), 3);
    const moved = copiesMade(cluster, () => cluster.change('n-0', { use: 'lost' }));
    expect(moved).toBe((3 * cluster.placement.partitions.length) / 8);
  });

  it('nothing moves while a node is briefly offline', () => {
    const cluster = new ModelCluster(nodes(5), 3);
    expect(copiesMade(cluster, () => cluster.change('n-0', { use: 'kept' }))).toBe(0);
  });

  it('the first node of a new rack does not get a replica of everything', () => {
    const cluster = new ModelCluster(racks(5, 5), 3);
    const moved = copiesMade(cluster, () => cluster.nodes.push(node('new', { zone: 'rack2' })));
    // Twice its share.
    expect(cluster.loads().get('new')).toBe(70);
    expect(moved).toBeLessThan(90);
  });
});

describe('a lower replication factor', () => {
  const silent = { use: 'kept', isSilent: true } as const;

  it.each<{ name: string; factor: number; a: Partial<DataNode>; b?: Partial<DataNode>; isStale?: true }>([
    { name: 'offline', factor: 2, a: silent },
    { name: 'offline', factor: 1, a: silent },
    { name: 'suspect', factor: 2, a: { isSilent: true } },
    { name: 'in maintenance', factor: 2, a: { use: 'kept' } },
    { name: 'full', factor: 2, a: { isFull: true } },
    { name: 'stale', factor: 2, a: {}, isStale: true },
    { name: 'offline, not the draining one', factor: 2, a: silent, b: { use: 'draining' } },
    { name: 'offline, not the one in maintenance', factor: 2, a: silent, b: { use: 'kept' } },
  ])('of $factor drops the node that is $name', ({ factor, a, b = {}, isStale }) => {
    const cluster = new ModelCluster(nodes(3), 3);
    cluster.change('n-0', a);
    cluster.change('n-1', b);
    if (isStale)
      for (const partition of cluster.placement.partitions.keys()) cluster.staleMarks.add(`n-0/${partition}`);
    cluster.replicationFactor = factor;
    cluster.step();
    expect(cluster.loads().get('n-0')).toBe(0);
    expect(cluster.placement.partitions.every(({ replicas }) => replicas.length === factor)).toBe(true);
  });
});

describe('a step', () => {
  it('repairs before it balances, starting with the fewest replicas', () => {
    const cluster = new ModelCluster(nodes(6), 3);
    cluster.settle(seededRandom(1));
    const lostOf = (replicas: readonly string[]) => replicas.filter((each) => ['n-0', 'n-1'].includes(each)).length;
    const mostLost = cluster.placement.partitions.filter(({ replicas }) => lostOf(replicas) === 2).length;
    cluster.change('n-0', { use: 'lost' });
    cluster.change('n-1', { use: 'lost' });
    cluster.nodes.push(node('new'));
    cluster.step();
    const begun = cluster.placement.partitions.filter(({ joining }) => joining.length > 0);
    expect(begun.length).toBe(15);
    expect(begun.filter(({ replicas }) => lostOf(replicas) === 2).length).toBe(Math.min(15, mostLost));
  });

  it('keeps a lost node and a draining one if there is no replacement', () => {
    const cluster = new ModelCluster(nodes(3), 3);
    cluster.settle(seededRandom(1));
    cluster.change('n-0', { use: 'lost' });
    expect(cluster.step()).toBe(true);
    expect(cluster.placement.partitions.every(({ replicas }) => replicas.at(-1) === 'n-0')).toBe(true);
    cluster.change('n-0', { use: 'draining' });
    cluster.settle(seededRandom(1));
    expect(cluster.placement.partitions.every(({ replicas }) => replicas.length === 3)).toBe(true);
  });

  it('splits the partitions if there are too few, once no move is in progress', () => {
    const cluster = new ModelCluster(nodes(3), 3);
    cluster.nodes.push(...nodes(30, { zone: 'more' }));
    cluster.settle(seededRandom(1));
    expect(cluster.placement.bits).toBe(9);
    expect(cluster.placement.partitions.length).toBe(512);
  });

  it('merges the blobs that nodes had before the first placement', () => {
    const cluster = new ModelCluster(nodes(3), 3, ['n-0', 'n-1']);
    for (const { replicas, leaving } of cluster.placement.partitions) {
      expect([...replicas, ...leaving].sort()).toEqual(['n-0', 'n-1']);
    }
    cluster.settle(seededRandom(1));
    expect(cluster.placement.partitions.every(({ replicas }) => replicas.length === 3)).toBe(true);
  });
});

describe('the invariant', () => {
  itRandom('acknowledged blobs stay on a majority, and end up fully replicated and balanced', 6, (random) => {
    const zones = random.pick([1, 2, 3, 5]);
    const fresh = (i: number) =>
      node(`n${i}`, { zone: zones === 1 ? '' : `z${random.below(zones)}`, weight: random.between(1, 4) });
    const count = random.between(1, 7);
    const cluster = new ModelCluster(
      Array.from({ length: count }, (_, i) => fresh(i)),
      random.between(1, 5),
    );
    const written = Array.from({ length: 6 }, () => random.below(2 ** 16));
    const isNeeded = (nodeId: string) =>
      cluster.placement.partitions.some(({ replicas }, partition) => {
        const others = replicas.filter((other) => other !== nodeId && cluster.isUp(other));
        return replicas.includes(nodeId) && !others.some((other) => !cluster.staleMarks.has(`${other}/${partition}`));
      });
    for (let turn = 0; turn < 60; turn++) {
      const { nodeId, use } = random.pick(cluster.nodes);
      const event = random.below(24);
      if (event === 0) cluster.nodes.push(fresh(count + turn));
      else if (event === 1) cluster.change(nodeId, { use: use === 'draining' ? 'open' : 'draining' });
      else if (event === 2) cluster.replicationFactor = random.between(1, 5);
      else if (event === 3) cluster.change(nodeId, { weight: random.between(1, 4) });
      else if (event === 4 && cluster.nodes.length > 1 && !isNeeded(nodeId)) {
        cluster.nodes = cluster.nodes.filter((each) => each.nodeId !== nodeId);
      } else if (event < 10)
        cluster.change(nodeId, { use: use === 'open' ? 'kept' : use === 'kept' ? 'lost' : 'open' });
      for (let i = 0; i < 4; i++) cluster.write(random, random.pick(written));
      cluster.work(random, 0.5);
      expect(cluster.lost()).toEqual([]);
      cluster.step();
      expect(cluster.lost()).toEqual([]);
    }
    cluster.nodes = cluster.nodes.map((each) => ({ ...each, use: 'open' }));
    cluster.settle(random);
    expect(cluster.lost()).toEqual([]);
    for (const { replicas, joining, leaving } of cluster.placement.partitions) {
      expect([new Set(replicas).size, joining, leaving]).toEqual([possibleReplicas(cluster.target), [], []]);
    }
    if (zones === 1) expect(cluster.unevenGroups()).toEqual([]);
  });
});
