// How the controller changes the placement in the metadata. The simulated cluster also runs controllers, with nodes
// that come and go.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { coordinatorKey } from '../../../../src/cluster/coordinator-election.js';
import { absent, textKey } from '../../../../src/meta/keys.js';
import type { MoveOutcome, MoveReport } from '../../../../src/store/replicated/placement/move-reports.js';
import {
  decodePlacement,
  encodePlacement,
  type Partition,
  type Placement,
  placementKey,
} from '../../../../src/store/replicated/placement/placement.js';
import {
  joinsPerChangeCountMax,
  PlacementController,
} from '../../../../src/store/replicated/placement/placement-controller.js';
import type { DataNode } from '../../../../src/store/replicated/placement/placement-target.js';
import { mayHideWrite } from '../../../../src/store/replicated/quorum/replica-set.js';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';
import { tasksOn } from '../../../support/time/tasks.js';

interface Change {
  readonly placement: Placement;
  readonly reports: readonly MoveReport[];
  readonly nodes: readonly DataNode[];
  readonly replicationFactor?: number;
  /** Nodes that have just been marked stale, which the controller has not seen yet. */
  readonly stale?: readonly string[];
}

/** Runs a step, and returns the partitions and the stale marks. */
async function afterChange({ placement, reports, nodes, replicationFactor = 3, stale = [] }: Change) {
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement });
  const { kv, staleMarks } = cluster;
  const key = textKey(placementKey);
  const left = reports.filter(({ outcome }) => outcome === 'left');
  await staleMarks.mark(() => [...left, ...stale.map((nodeId) => ({ nodeId, partition: 0 }))]);
  await kv.txn({ success: [{ kind: 'put', key, value: encodePlacement(placement) }] });
  const row = await kv.get(key);
  const controller = new PlacementController({
    kv,
    tasks: tasksOn(systemClock),
    state: () => ({
      row,
      placement,
      holders: [],
      reports,
      target: {
        nodes,
        replicationFactor,
        bits: placement.bits,
        backfillsPerNodeMax: placement.partitions.length,
        isStale: () => false,
      },
    }),
    compare: () => absent(textKey(coordinatorKey)),
    beginsPlacing: async () => {},
  });
  controller.reconcile();
  await controller.close();
  const { partitions } = decodePlacement((await kv.get(key))!.value);
  const staleNodes = await cluster.readBehind();
  await cluster.close();
  return { partitions, staleNodes };
}

/** The same for a single partition, after the departing node b has sent this report. */
function afterReport(partition: Partition, outcome: MoveOutcome) {
  const node = { zone: '', weight: 1 };
  return afterChange({
    placement: { bits: 0, partitions: [partition] },
    reports: [{ nodeId: 'b', partition: 0, outcome }],
    replicationFactor: 1,
    nodes: [
      { ...node, nodeId: 'a', use: 'open' },
      { ...node, nodeId: 'b', use: 'draining' },
    ],
  });
}

it('removes a node that has left its last partition', async () => {
  const partition = { replicas: ['a'], joining: [], leaving: ['b'] };
  expect(await afterReport(partition, 'left')).toEqual({ partitions: [{ ...partition, leaving: [] }], staleNodes: [] });
});

it('marks a node with stray blobs as stale', async () => {
  const partition = { replicas: ['a'], joining: [], leaving: [] };
  expect(await afterReport(partition, 'stray')).toEqual({
    partitions: [{ ...partition, leaving: ['b'] }],
    staleNodes: ['b/0'],
  });
});

it('does not wait for a lost node that has been replaced', async () => {
  const { partitions, staleNodes } = await afterChange({
    placement: { bits: 0, partitions: [{ replicas: ['b', 'c', 'd'], joining: ['a'], leaving: [] }] },
    reports: [{ nodeId: 'a', partition: 0, outcome: 'filled' }],
    nodes: ['a', 'b', 'c', 'd'].map((nodeId) => ({
      nodeId,
      zone: '',
      weight: 1,
      use: nodeId === 'd' ? 'lost' : 'open',
    })),
  });
  expect(partitions).toEqual([{ replicas: ['a', 'b', 'c'], joining: [], leaving: ['d'] }]);
  expect(staleNodes).toEqual(['d/0']);
});

it.each([
  { stale: [], replicas: ['a', 'b'] },
  { stale: ['b'], replicas: ['a', 'b', 'c'] },
])('removes a replica only while the others are current: $stale', async ({ stale, replicas }) => {
  const { partitions } = await afterChange({
    placement: { bits: 0, partitions: [{ replicas: ['a', 'b', 'c'], joining: [], leaving: [] }] },
    reports: [],
    nodes: ['a', 'b', 'c'].map((nodeId) => ({ nodeId, zone: '', weight: 1, use: 'open' })),
    replicationFactor: 2,
    stale,
  });
  expect(partitions[0]!.replicas).toEqual(replicas);
});

it('loses no report when more joins are due than fit into one transaction', async () => {
  const bits = Math.ceil(Math.log2(joinsPerChangeCountMax + 2));
  const groupsCount = 2 ** bits;
  const alone = { replicas: ['a'], joining: [], leaving: [] };
  const partitions: Partition[] = Array(groupsCount).fill(alone);
  const placement = { bits, partitions: partitions.with(-1, { ...alone, joining: ['c'] }) };
  const { partitions: changed } = await afterChange({
    placement,
    reports: [{ nodeId: 'c', partition: groupsCount - 1, outcome: 'filled' }],
    nodes: ['a', 'b', 'c'].map((nodeId) => ({ nodeId, zone: '', weight: 1, use: 'open' })),
  });
  expect(changed.at(-1)!.replicas).toContain('c');
});

it('lets readers call a blob absent after two former replicas are lost during their hand-off', async () => {
  const nodes = [...'abcde'].map(
    (nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: 'de'.includes(nodeId) ? 'draining' : 'open' }),
  );
  const placement = { bits: 0, partitions: [{ replicas: [...'abcde'], joining: [], leaving: [] }] };
  const { partitions, staleNodes } = await afterChange({ placement, reports: [], nodes });
  expect(partitions[0]!.leaving).toEqual(['d', 'e']);
  const isStale = (nodeId: string) => staleNodes.includes(`${nodeId}/0`);
  expect(mayHideWrite({ placement: { bits: 0, partitions }, isStale, withPreexistingBlobs: [] }, 0, ['d', 'e'])).toBe(
    false,
  );
});

it('keeps the replicas of draining nodes that no other node can take', async () => {
  const nodes = [...'abc'].map(
    (nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: nodeId === 'a' ? 'open' : 'draining' }),
  );
  const placement = { bits: 0, partitions: [{ replicas: [...'abc'], joining: [], leaving: [] }] };
  expect((await afterChange({ placement, reports: [], nodes })).partitions).toEqual(placement.partitions);
  expect((await afterChange({ placement, reports: [], nodes, replicationFactor: 2 })).partitions[0]!.leaving).toEqual([
    'c',
  ]);
});

it('ends a move by dropping the replica that it replaces, although another is offline', async () => {
  const { partitions } = await afterChange({
    placement: { bits: 0, partitions: [{ replicas: ['b', 'c', 'd'], joining: ['a'], leaving: [] }] },
    reports: [{ nodeId: 'a', partition: 0, outcome: 'filled' }],
    nodes: [...'abcd'].map((nodeId) => ({ nodeId, zone: '', weight: 1, use: nodeId === 'b' ? 'kept' : 'open' })),
  });
  expect(partitions).toEqual([{ replicas: ['a', 'b', 'c'], joining: [], leaving: ['d'] }]);
});
