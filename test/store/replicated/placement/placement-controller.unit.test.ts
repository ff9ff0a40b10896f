// How the controller changes the placement in the metadata. The simulated cluster also runs controllers, with nodes
// that come and go.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { limits } from '../../../../src/base/limits.js';
import { coordinatorKey } from '../../../../src/cluster/coordinator-election.js';
import { absent, textKey } from '../../../../src/meta/keys.js';
import type { MoveOutcome, MoveReport } from '../../../../src/store/replicated/placement/move-reports.js';
import {
  decodePlacement,
  encodePlacement,
  type Placement,
  type PlacementGroup,
  placementKey,
} from '../../../../src/store/replicated/placement/placement.js';
import { PlacementController } from '../../../../src/store/replicated/placement/placement-controller.js';
import type { DataNode } from '../../../../src/store/replicated/placement/placement-target.js';
import { mayHideWrite } from '../../../../src/store/replicated/quorum/replica-set.js';
import { MemoryCluster } from '../../../support/memory-cluster.js';

interface Change {
  readonly placement: Placement;
  readonly reports: readonly MoveReport[];
  readonly nodes: readonly DataNode[];
  readonly copies?: number;
  /** Nodes that have just been marked stale, which the controller has not seen yet. */
  readonly stale?: readonly string[];
}

/** Runs a step, and returns the partitions and the stale marks. */
async function afterChange({ placement, reports, nodes, copies = 3, stale = [] }: Change) {
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement });
  const { kv, behind } = cluster;
  const key = textKey(placementKey);
  const left = reports.filter(({ outcome }) => outcome === 'left');
  await behind.note(() => [...left, ...stale.map((nodeId) => ({ nodeId, group: 0 }))]);
  await kv.txn({ success: [{ kind: 'put', key, value: encodePlacement(placement) }] });
  const row = await kv.get(key);
  const controller = new PlacementController({
    kv,
    clock: systemClock,
    state: () => ({
      ...{ row, placement, holders: [], reports },
      aims: { nodes, copies, bits: placement.bits, fillsPerNodeMax: placement.groups.length, isBehind: () => false },
    }),
    compare: () => absent(textKey(coordinatorKey)),
    beginsPlacing: async () => {},
    onFailed: () => {},
  });
  controller.look();
  await controller.close();
  const { groups } = decodePlacement((await kv.get(key))!.value);
  const staleNodes = await cluster.readBehind();
  await cluster.close();
  return { groups, staleNodes };
}

/** The same for a single partition, after the departing node b has sent this report. */
function afterReport(group: PlacementGroup, outcome: MoveOutcome) {
  const node = { zone: '', weight: 1 };
  return afterChange({
    placement: { bits: 0, groups: [group] },
    reports: [{ nodeId: 'b', group: 0, outcome }],
    copies: 1,
    nodes: [
      { ...node, nodeId: 'a', use: 'open' },
      { ...node, nodeId: 'b', use: 'draining' },
    ],
  });
}

it('removes a node that has left its last partition', async () => {
  const group = { replicas: ['a'], joining: [], leaving: ['b'] };
  expect(await afterReport(group, 'left')).toEqual({ groups: [{ ...group, leaving: [] }], staleNodes: [] });
});

it('marks a node with stray blobs as stale', async () => {
  const group = { replicas: ['a'], joining: [], leaving: [] };
  expect(await afterReport(group, 'stray')).toEqual({
    groups: [{ ...group, leaving: ['b'] }],
    staleNodes: ['b/0'],
  });
});

it('does not wait for a lost node that has been replaced', async () => {
  const { groups, staleNodes } = await afterChange({
    placement: { bits: 0, groups: [{ replicas: ['b', 'c', 'd'], joining: ['a'], leaving: [] }] },
    reports: [{ nodeId: 'a', group: 0, outcome: 'filled' }],
    nodes: ['a', 'b', 'c', 'd'].map((nodeId) => ({
      nodeId,
      zone: '',
      weight: 1,
      use: nodeId === 'd' ? 'lost' : 'open',
    })),
  });
  expect(groups).toEqual([{ replicas: ['a', 'b', 'c'], joining: [], leaving: ['d'] }]);
  expect(staleNodes).toEqual(['d/0']);
});

it.each([
  { stale: [], replicas: ['a', 'b'] },
  { stale: ['b'], replicas: ['a', 'b', 'c'] },
])('removes a replica only while the others are current: $stale', async ({ stale, replicas }) => {
  const { groups } = await afterChange({
    ...{ placement: { bits: 0, groups: [{ replicas: ['a', 'b', 'c'], joining: [], leaving: [] }] }, reports: [] },
    nodes: ['a', 'b', 'c'].map((nodeId) => ({ nodeId, zone: '', weight: 1, use: 'open' })),
    ...{ copies: 2, stale },
  });
  expect(groups[0]!.replicas).toEqual(replicas);
});

it('loses no report when more joins are due than fit into one transaction', async () => {
  const bits = Math.ceil(Math.log2(limits.joinsPerChangeCountMax + 2));
  const groupsCount = 2 ** bits;
  const alone = { replicas: ['a'], joining: [], leaving: [] };
  const groups: PlacementGroup[] = Array(groupsCount).fill(alone);
  const placement = { bits, groups: groups.with(-1, { ...alone, joining: ['c'] }) };
  const { groups: changed } = await afterChange({
    placement,
    reports: [{ nodeId: 'c', group: groupsCount - 1, outcome: 'filled' }],
    nodes: ['a', 'b', 'c'].map((nodeId) => ({ nodeId, zone: '', weight: 1, use: 'open' })),
  });
  expect(changed.at(-1)!.replicas).toContain('c');
});

it('lets readers call a blob absent after two former replicas are lost during their hand-off', async () => {
  const nodes = [...'abcde'].map(
    (nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: 'de'.includes(nodeId) ? 'draining' : 'open' }),
  );
  const placement = { bits: 0, groups: [{ replicas: [...'abcde'], joining: [], leaving: [] }] };
  const { groups, staleNodes } = await afterChange({ placement, reports: [], nodes });
  expect(groups[0]!.leaving).toEqual(['d', 'e']);
  const isBehind = (nodeId: string) => staleNodes.includes(`${nodeId}/0`);
  expect(mayHideWrite({ placement: { bits: 0, groups }, isBehind, withOldBlobs: [] }, 0, ['d', 'e'])).toBe(false);
});

it('keeps the replicas of draining nodes that no other node can take', async () => {
  const nodes = [...'abc'].map(
    (nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: nodeId === 'a' ? 'open' : 'draining' }),
  );
  const placement = { bits: 0, groups: [{ replicas: [...'abc'], joining: [], leaving: [] }] };
  expect((await afterChange({ placement, reports: [], nodes })).groups).toEqual(placement.groups);
  expect((await afterChange({ placement, reports: [], nodes, copies: 2 })).groups[0]!.leaving).toEqual(['c']);
});
