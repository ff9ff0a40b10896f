import { expect, it } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import { Nodes } from '../../src/cluster/nodes.js';
import { FollowedRows } from '../../src/meta/followed-rows.js';
import { openMemoryKv } from '../support/servers/retained.js';

it('rejects writes for the cluster only when all nodes are in maintenance', async () => {
  const kv = await openMemoryKv();
  const rows = await FollowedRows.open({ kv, clock: systemClock, prefix: 'cluster/', onFailed() {} });
  const nodes = new Nodes({ kv, rows, clock: systemClock, random: systemRandom });
  for (const nodeId of ['a', 'b']) {
    const url = `http://${nodeId}:9000`;
    await nodes.register({ nodeId, url, roles: ['datanode'], zone: '', capabilities: [], capacityBytes: 1 });
  }
  await nodes.setMaintenance('a', true);
  expect([nodes.isInMaintenance('a'), nodes.isInMaintenance('b'), nodes.areAllInMaintenance()]).toEqual([
    true,
    false,
    false,
  ]);
  await nodes.setMaintenance('b', true);
  expect(nodes.areAllInMaintenance()).toBe(true);
  await nodes.setMaintenance('a', false);
  expect(nodes.areAllInMaintenance()).toBe(false);
  nodes.close();
  await rows.close();
  await kv.close();
});
