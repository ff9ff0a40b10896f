// Simulates replica placement on ten to thousands of nodes: balance, data moved when a node joins or is lost, and the
// probability of data loss when several nodes fail simultaneously. No data is stored.

import { nextPlacement } from '../../src/store/replicated/placement/next-placement.js';
import type { Placement } from '../../src/store/replicated/placement/placement.js';
import { firstPlacement } from '../../src/store/replicated/placement/placement-events.js';
import type { DataNode, PlacementTarget } from '../../src/store/replicated/placement/placement-target.js';
import { type SeededRandom, seededRandom } from '../../test/support/simulation/random.js';

const replicationFactor = 3;
/** For the comparison with copyset replication: the number of copysets that each node belongs to. */
const limitedSetsPerNode = 5;

/** A section of the report. */
export function placements(nodeCounts: readonly number[], trials: number): string {
  const random = seededRandom(1);
  const shares: string[] = [];
  const losses: string[] = [];
  for (const count of nodeCounts) {
    const nodes = Array.from({ length: count }, (_, i) => dataNode(i));
    const placement = settled(firstPlacement(targetOf(nodes), []), nodes);
    const partitions = placement.partitions.length;
    const mean = (partitions * replicationFactor) / count;
    const loads = [...loadsOf(placement, nodes).values()];
    const hashed = [
      ...loadsOf({ ...placement, partitions: chosenAtRandom(nodes, partitions, random) }, nodes).values(),
    ];
    const joined = settled(placement, [...nodes, dataNode(count)]);
    const left = settled(placement, nodes.slice(1));
    const moved = (after: Placement, least: number) => `${copied(placement, after)} (${Math.floor(least)})`;
    shares.push(
      row(
        count.toLocaleString('en-US'),
        partitions.toLocaleString('en-US'),
        (Math.max(...loads) / mean).toFixed(2),
        (Math.max(...hashed) / mean).toFixed(2),
        moved(joined, (partitions * replicationFactor) / (count + 1)),
        moved(left, loadsOf(placement, nodes).get(nodes[0]!.nodeId)!),
      ),
    );
    const sets = distinctSets(placement, nodes);
    const limited = limitedSets(count, random);
    for (const dead of [3, Math.ceil(count / 20)].filter((each, i) => i === 0 || each > 3)) {
      losses.push(
        row(
          count.toLocaleString('en-US'),
          dead.toLocaleString('en-US'),
          percent(chanceOfLoss(sets, count, dead, trials, random)),
          percent(chanceOfLoss(limited, count, dead, trials, random)),
        ),
      );
    }
  }
  return [
    `## Placement: ${replicationFactor} replicas on ${nodeCounts[0]} to ${nodeCounts.at(-1)!.toLocaleString('en-US')} nodes`,
    '',
    'Simulated, with equal nodes. The load of a node is the number of partitions it has. Moves count partition replicas; the minimum',
    'possible is in parentheses.',
    '',
    '| nodes | partitions | highest load ÷ mean | by hashing alone | moved when a node joins | when one is lost |',
    '|---:|---:|---:|---:|---:|---:|',
    ...shares,
    '',
    'The probability that some blobs lose all replicas when random nodes fail simultaneously. The last column assumes that each node belongs',
    `to only ${limitedSetsPerNode} copysets: losses are then rarer, but larger.`,
    '',
    '| nodes | simultaneous failures | probability of loss | with copysets |',
    '|---:|---:|---:|---:|',
    ...losses,
    '',
  ].join('\n');
}

function dataNode(number: number): DataNode {
  return { nodeId: `node-${number}`, zone: '', weight: 1, use: 'open' };
}

function targetOf(nodes: readonly DataNode[]): PlacementTarget {
  return { nodes, replicationFactor, isStale: () => false, backfillsPerNodeMax: Number.POSITIVE_INFINITY };
}

/** Iterates the placement until it converges. Backfills and hand-offs complete instantly. */
function settled(placement: Placement, nodes: readonly DataNode[]): Placement {
  for (let now = placement; ;) {
    const next = nextPlacement(now, targetOf(nodes));
    if (next === now) return now;
    const partitions = next.partitions.map((partition) =>
      partition.joining.length + partition.leaving.length === 0
        ? partition
        : { replicas: [...partition.joining, ...partition.replicas], joining: [], leaving: [] },
    );
    now = { ...next, partitions };
  }
}

function loadsOf({ partitions }: Placement, nodes: readonly DataNode[]): Map<string, number> {
  const loads = new Map(nodes.map(({ nodeId }) => [nodeId, 0]));
  for (const { replicas } of partitions) {
    for (const nodeId of replicas) loads.set(nodeId, loads.get(nodeId)! + 1);
  }
  return loads;
}

/** Approximates rendezvous hashing, or a hash ring with many virtual nodes. */
function chosenAtRandom(nodes: readonly DataNode[], count: number, random: SeededRandom): Placement['partitions'] {
  return Array.from({ length: count }, () => {
    const replicas = new Set<string>();
    while (replicas.size < replicationFactor) replicas.add(random.pick(nodes).nodeId);
    return { replicas: [...replicas], joining: [], leaving: [] };
  });
}

function copied(before: Placement, after: Placement): number {
  const added = after.partitions.map(
    ({ replicas }, i) => replicas.filter((nodeId) => !before.partitions[i]!.replicas.includes(nodeId)).length,
  );
  return added.reduce((sum, count) => sum + count, 0);
}

/** The distinct replica sets, as node numbers. */
function distinctSets({ partitions }: Placement, nodes: readonly DataNode[]): readonly (readonly number[])[] {
  const numbers = new Map(nodes.map(({ nodeId }, i) => [nodeId, i]));
  const sets = partitions.map(({ replicas }) => replicas.map((nodeId) => numbers.get(nodeId)!).sort((a, b) => a - b));
  return [...new Map(sets.map((set) => [set.join(), set])).values()];
}

/** Splits several random permutations of the nodes into sets, as copyset replication does. */
function limitedSets(nodeCount: number, random: SeededRandom): readonly (readonly number[])[] {
  return Array.from({ length: limitedSetsPerNode }, () => {
    const order = sample(nodeCount, nodeCount, random);
    return Array.from({ length: Math.floor(nodeCount / replicationFactor) }, (_, i) =>
      order.slice(i * replicationFactor, (i + 1) * replicationFactor),
    );
  }).flat();
}

function chanceOfLoss(
  sets: readonly (readonly number[])[],
  nodeCount: number,
  deadCount: number,
  trials: number,
  random: SeededRandom,
): number {
  let expected = sets.length;
  for (let i = 0; i < replicationFactor; i++) expected *= (deadCount - i) / (nodeCount - i);
  // The expected number of lost sets equals the probability of loss if it is small, or if at most one set can be lost.
  if (expected < 0.01 || deadCount === replicationFactor) return expected;
  let lost = 0;
  for (let trial = 0; trial < trials; trial++) {
    const isDead = new Uint8Array(nodeCount);
    for (const node of sample(nodeCount, deadCount, random)) isDead[node] = 1;
    if (sets.some((set) => set.every((node) => isDead[node] === 1))) lost++;
  }
  return lost / trials;
}

/** Returns `count` distinct numbers below `end`, in random order. */
function sample(end: number, count: number, random: SeededRandom): readonly number[] {
  const numbers = Array.from({ length: end }, (_, i) => i);
  for (let i = 0; i < count; i++) {
    const other = random.between(i, end - 1);
    [numbers[i], numbers[other]] = [numbers[other]!, numbers[i]!];
  }
  return numbers.slice(0, count);
}

function percent(chance: number): string {
  return `${Number((100 * chance).toPrecision(2))} %`;
}

function row(...cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`;
}
