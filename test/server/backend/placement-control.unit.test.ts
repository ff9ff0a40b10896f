// What the placement controller learns about the nodes, apart from their rows.

import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { coordinatorKey } from '../../../src/cluster/coordinator-election.js';
import { Nodes } from '../../../src/cluster/nodes.js';
import { encodeSettings, settingsKey } from '../../../src/cluster/settings.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { absent, textKey } from '../../../src/meta/keys.js';
import { type PlacementControlDeps, placementControl } from '../../../src/server/backend/placement-control.js';
import { FollowedMap } from '../../../src/store/replicated/placement/followed-map.js';
import { encodePlacement, placementKey } from '../../../src/store/replicated/placement/placement.js';
import type { ReplicaRebalancing } from '../../../src/store/replicated/repair/replica-rebalancing.js';
import { openMemoryKv } from '../../support/servers/retained.js';
import { tasksOn } from '../../support/time/tasks.js';

it.each([
  { name: 'has left the Raft group', replicas: 3, members: 'bc', suspects: '' },
  { name: 'is suspect when the factor is lowered', replicas: 2, members: 'abc', suspects: 'a' },
])('drops the replicas of an online node that $name', async ({ replicas, members, suspects }) => {
  const [kv, clock] = [await openMemoryKv(), systemClock];
  const partitions = Array(64).fill({ replicas: [...'abc'], joining: [], leaving: [] });
  await kv.txn({
    success: [
      { kind: 'put', key: textKey(settingsKey), value: encodeSettings({ replicas }) },
      { kind: 'put', key: textKey(placementKey), value: encodePlacement({ bits: 6, partitions }) },
    ],
  });
  const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed() {} });
  const nodes = new Nodes({ kv, rows, clock, random: systemRandom });
  for (const nodeId of 'abc') {
    const url = `http://${nodeId}`;
    await nodes.register({ nodeId, url, roles: ['datanode'], zone: '', capabilities: [], capacityBytes: 1 });
  }
  const map = new FollowedMap({ self: 'b', rows, nodes });
  const list = async () => [...members].map((name, id) => ({ name, id, address: '', isVoter: true }));
  const deps = { config: {}, kv, clock, tasks: tasksOn(clock), nodeView: { rows, nodes }, members: { list } };
  const rebalancing = { async endIfDone() {} } as ReplicaRebalancing;
  const control = placementControl(deps as unknown as PlacementControlDeps, map, rebalancing);
  onTestFinished(async () => {
    await control.close();
    await rows.close();
    await kv.close();
  });
  control.start({
    term: 1,
    compare: () => absent(textKey(coordinatorKey)),
    reports: async () => [...suspects].map((nodeId) => ({ nodeId, isSuspect: true, heartbeat: undefined })),
  });
  await expect.poll(() => map.placement.partitions[0]!.replicas).toHaveLength(2);
  expect(map.placement.partitions[0]!.replicas).toEqual(['b', 'c']);
});
