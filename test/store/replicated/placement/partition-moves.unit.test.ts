// The estimate of the remaining moves, and the controller whose work it predicts. Both must reach a fixed point.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { coordinatorKey } from '../../../../src/cluster/coordinator-election.js';
import { absent, prefixRange, textKey } from '../../../../src/meta/keys.js';
import type { MoveReport } from '../../../../src/store/replicated/placement/move-reports.js';
import { countMoves, movesPerReplicaCountMax } from '../../../../src/store/replicated/placement/partition-moves.js';
import {
  decodePlacement,
  encodePlacement,
  type Placement,
  placementKey,
} from '../../../../src/store/replicated/placement/placement.js';
import { PlacementController } from '../../../../src/store/replicated/placement/placement-controller.js';
import {
  type DataNode,
  type PlacementTarget,
  takesReplicas,
} from '../../../../src/store/replicated/placement/placement-target.js';
import { staleMarkKey, staleMarksPrefix } from '../../../../src/store/replicated/placement/stale-marks.js';
import { memoryKv } from '../../../support/access/accounts.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import type { SeededRandom } from '../../../support/simulation/random.js';
import { tasksOn } from '../../../support/time/tasks.js';

it('counts each move once if the node that returns from a drain is stale', () => {
  const nodes = ['a', 'b', 'c'].map((nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: 'open' }));
  const placement = { bits: 6, partitions: Array(64).fill({ replicas: ['a', 'b'], joining: [], leaving: [] }) };
  const isStale = (nodeId: string) => nodeId === 'c';
  expect(countMoves(placement, { nodes, replicationFactor: 2, backfillsPerNodeMax: 24, isStale })).toBe(42);
});

itRandom(
  'the estimate and the controller come to rest from any placement, also with stale nodes',
  150,
  async (random) => {
    const { placement, target, staleMarks } = randomCluster(random);
    const movesMax = movesPerReplicaCountMax * placement.partitions.length * target.replicationFactor;
    // At its limit, the estimate would have been cut short.
    expect(countMoves(placement, target)).toBeLessThan(movesMax);

    const settled = await settle(placement, target, staleMarks, random);
    const unfinished = settled.partitions.flatMap(({ joining }) => joining);
    if (unfinished.length === 0) expect(countMoves(settled, target)).toBe(0);
  },
);

function randomCluster(random: SeededRandom) {
  const zonesCount = random.between(0, 3);
  const nodes = Array.from(
    { length: random.between(2, 7) },
    (_, i): DataNode => ({
      nodeId: `n${i}`,
      zone: zonesCount === 0 ? '' : `z${random.below(zonesCount)}`,
      weight: random.between(1, 4),
      use: i > 0 && random.chance(0.3) ? random.pick(['kept', 'draining', 'excluded', 'lost'] as const) : 'open',
      isFull: random.chance(0.1),
    }),
  );
  const bits = random.between(2, 4);
  const staleMarks = new Set<string>();
  const partitions = Array.from({ length: 2 ** bits }, (_, partition) => {
    const unused = nodes.map(({ nodeId }) => nodeId);
    const take = (count: number) =>
      Array.from({ length: Math.min(count, unused.length) }, () => unused.splice(random.below(unused.length), 1)[0]!);
    const named = {
      replicas: take(random.between(1, 4)),
      joining: take(random.below(2)),
      leaving: take(random.below(2)),
    };
    for (const { nodeId } of nodes) if (random.chance(0.3)) staleMarks.add(staleMarkKey({ nodeId, partition }));
    return named;
  });
  const target: PlacementTarget = {
    nodes,
    bits,
    replicationFactor: random.between(1, 5),
    backfillsPerNodeMax: random.between(1, 24),
    isStale: (nodeId, partition) => staleMarks.has(staleMarkKey({ nodeId, partition })),
  };
  return { placement: { bits, partitions }, target, staleMarks };
}

/** Runs the controller beside nodes that do their work late, until neither has any left. Updates `staleMarks`. */
async function settle(first: Placement, target: PlacementTarget, staleMarks: Set<string>, random: SeededRandom) {
  const kv = await memoryKv();
  const key = textKey(placementKey);
  await kv.txn({ success: [{ kind: 'put', key, value: encodePlacement(first) }] });
  const nodeOf = (nodeId: string) => target.nodes.find((node) => node.nodeId === nodeId)!;
  const isUp = (nodeId: string) => !['kept', 'lost'].includes(nodeOf(nodeId).use);

  for (let step = 0; step < 1000; step++) {
    const row = (await kv.get(key))!;
    const placement = decodePlacement(row.value);
    const reports: MoveReport[] = [];
    let hasWork = false;
    const work = (finish: () => unknown) => {
      hasWork = true;
      if (random.chance(0.6)) finish();
    };
    for (const [partition, { replicas, joining, leaving }] of placement.partitions.entries()) {
      const catchUp = (nodeId: string) => staleMarks.delete(staleMarkKey({ nodeId, partition }));
      for (const nodeId of replicas.filter((each) => takesReplicas(nodeOf(each)) && target.isStale(each, partition)))
        work(() => catchUp(nodeId));
      for (const nodeId of joining.filter((each) => takesReplicas(nodeOf(each))))
        work(() => [catchUp(nodeId), reports.push({ nodeId, partition, outcome: 'filled' })]);
      for (const nodeId of leaving.filter(isUp)) work(() => reports.push({ nodeId, partition, outcome: 'left' }));
    }

    const controller = new PlacementController({
      kv,
      tasks: tasksOn(systemClock),
      state: () => ({ row, placement, holders: [], reports, target }),
      compare: () => absent(textKey(coordinatorKey)),
      beginsPlacing: async () => {},
    });
    controller.reconcile();
    await controller.close();
    if (!hasWork && (await kv.get(key))!.revision === row.revision) return placement;

    // The controller marks each node that joins or leaves.
    const range = prefixRange(textKey(staleMarksPrefix));
    const [marked] = (await kv.txn({ success: [{ kind: 'range', range }] })).results;
    for (const item of marked?.kind === 'range' ? marked.items : []) staleMarks.add(Buffer.from(item.key).toString());
    await kv.txn({ success: [{ kind: 'delete', range }] });
  }
  throw new Error('the controller does not come to rest');
}
