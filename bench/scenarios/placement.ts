// Where copies lie in clusters of ten to thousands of nodes: how even the nodes are, what moves when one comes or is lost, and how likely
// data is lost when several die at once. Nothing is stored: only placements are made.

import { nextPlacement } from '../../src/store/replicated/placement/next-placement.js';
import type { Placement } from '../../src/store/replicated/placement/placement.js';
import { firstPlacement } from '../../src/store/replicated/placement/placement-events.js';
import type { DataNode, PlacementTarget } from '../../src/store/replicated/placement/placement-target.js';
import { type SeededRandom, seededRandom } from '../../test/support/random.js';

const copies = 3;
/** For comparison: if all copies lay in few sets of nodes, to how many of these each node would belong. */
const limitedSetsPerNode = 5;

/** A section of the report. */
export function placements(nodeCounts: readonly number[], trials: number): string {
  const random = seededRandom(1);
  const shares: string[] = [];
  const losses: string[] = [];
  for (const count of nodeCounts) {
    const nodes = Array.from({ length: count }, (_, i) => dataNode(i));
    const placement = settled(firstPlacement(aimsOf(nodes), []), nodes);
    const groups = placement.groups.length;
    const mean = (groups * copies) / count;
    const loads = [...loadsOf(placement, nodes).values()];
    const hashed = [...loadsOf({ ...placement, groups: chosenAtRandom(nodes, groups, random) }, nodes).values()];
    const joined = settled(placement, [...nodes, dataNode(count)]);
    const left = settled(placement, nodes.slice(1));
    const moved = (after: Placement, least: number) => `${copied(placement, after)} (${Math.floor(least)})`;
    shares.push(
      row(
        count.toLocaleString('en-US'),
        groups.toLocaleString('en-US'),
        (Math.max(...loads) / mean).toFixed(2),
        (Math.max(...hashed) / mean).toFixed(2),
        moved(joined, (groups * copies) / (count + 1)),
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
    `## Placement: ${copies} copies on ${nodeCounts[0]} to ${nodeCounts.at(-1)!.toLocaleString('en-US')} nodes`,
    '',
    'Simulated, with equal nodes. The load of a node is the number of groups it has. Moved are copies of groups; the least that is',
    'possible stands in brackets.',
    '',
    '| nodes | groups | highest load ÷ mean | by hashing alone | moved when a node joins | when one is lost |',
    '|---:|---:|---:|---:|---:|---:|',
    ...shares,
    '',
    'The chance that some blobs lose all copies when so many nodes die at once, chosen at random. Beside it the same if each node belonged',
    `to only ${limitedSetsPerNode} sets of nodes that have copies of the same blobs: data is lost more rarely, and then more of it.`,
    '',
    '| nodes | die at once | chance of loss | with few sets |',
    '|---:|---:|---:|---:|',
    ...losses,
    '',
  ].join('\n');
}

function dataNode(number: number): DataNode {
  return { nodeId: `node-${number}`, zone: '', weight: 1, use: 'open' };
}

function aimsOf(nodes: readonly DataNode[]): PlacementTarget {
  return { nodes, copies, isBehind: () => false, fillsPerNodeMax: Number.POSITIVE_INFINITY };
}

/** Takes steps until nothing is left to do. Nodes fill and leave groups at once. */
function settled(placement: Placement, nodes: readonly DataNode[]): Placement {
  for (let now = placement; ; ) {
    const next = nextPlacement(now, aimsOf(nodes));
    if (next === now) return now;
    const groups = next.groups.map((group) =>
      group.joining.length + group.leaving.length === 0
        ? group
        : { replicas: [...group.joining, ...group.replicas], joining: [], leaving: [] },
    );
    now = { ...next, groups };
  }
}

function loadsOf({ groups }: Placement, nodes: readonly DataNode[]): Map<string, number> {
  const loads = new Map(nodes.map(({ nodeId }) => [nodeId, 0]));
  for (const { replicas } of groups) {
    for (const nodeId of replicas) loads.set(nodeId, loads.get(nodeId)! + 1);
  }
  return loads;
}

/** What rendezvous hashing or a ring with many points comes to. */
function chosenAtRandom(nodes: readonly DataNode[], count: number, random: SeededRandom): Placement['groups'] {
  return Array.from({ length: count }, () => {
    const replicas = new Set<string>();
    while (replicas.size < copies) replicas.add(random.pick(nodes).nodeId);
    return { replicas: [...replicas], joining: [], leaving: [] };
  });
}

function copied(before: Placement, after: Placement): number {
  const added = after.groups.map(
    ({ replicas }, i) => replicas.filter((nodeId) => !before.groups[i]!.replicas.includes(nodeId)).length,
  );
  return added.reduce((sum, count) => sum + count, 0);
}

/** Each set of nodes, by their numbers, that has all copies of something. */
function distinctSets({ groups }: Placement, nodes: readonly DataNode[]): readonly (readonly number[])[] {
  const numbers = new Map(nodes.map(({ nodeId }, i) => [nodeId, i]));
  const sets = groups.map(({ replicas }) => replicas.map((nodeId) => numbers.get(nodeId)!).sort((a, b) => a - b));
  return [...new Map(sets.map((set) => [set.join(), set])).values()];
}

/** Cuts several random orders of the nodes into sets, as copyset replication does. */
function limitedSets(nodeCount: number, random: SeededRandom): readonly (readonly number[])[] {
  return Array.from({ length: limitedSetsPerNode }, () => {
    const order = sample(nodeCount, nodeCount, random);
    return Array.from({ length: Math.floor(nodeCount / copies) }, (_, i) => order.slice(i * copies, (i + 1) * copies));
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
  for (let i = 0; i < copies; i++) expected *= (deadCount - i) / (nodeCount - i);
  // So many sets are lost on average. Where that is rare, or no two can be lost together, it is the chance as well.
  if (expected < 0.01 || deadCount === copies) return expected;
  let lost = 0;
  for (let trial = 0; trial < trials; trial++) {
    const isDead = new Uint8Array(nodeCount);
    for (const node of sample(nodeCount, deadCount, random)) isDead[node] = 1;
    if (sets.some((set) => set.every((node) => isDead[node] === 1))) lost++;
  }
  return lost / trials;
}

/** Some of the numbers below `end`, in random order. */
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
