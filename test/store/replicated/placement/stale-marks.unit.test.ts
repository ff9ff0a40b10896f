// Stale marks are durable before a write is acknowledged, or else the write fails.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { FollowedRows } from '../../../../src/meta/followed-rows.js';
import { textKey } from '../../../../src/meta/keys.js';
import { encodePlacement, placementKey } from '../../../../src/store/replicated/placement/placement.js';
import { countStale, StaleMarks } from '../../../../src/store/replicated/placement/stale-marks.js';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it('a failed transaction fails all marks of its batch', async () => {
  const staleMarks = new StaleMarks({
    kv: {
      async txn() {
        throw new CairnError('unavailable', 'there is no leader');
      },
    },
    map: { self: '', placementRevision: 0, isStale: () => false, onChange: () => () => {} },
    clock: systemClock,
  });
  const marking = [0, 1, 2].map((partition) => staleMarks.mark(() => [{ nodeId: 'a', partition }]));
  const outcomes = await Promise.allSettled(marking);
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
});

it("waits until the node's map has its own mark, but not those of others", async () => {
  const [clock, map] = [new ManualClock(), { isMarked: false, changed: () => {} }];
  const onChange = (listener: () => void) => {
    map.changed = listener;
    return () => {};
  };
  const staleMarks = new StaleMarks({
    kv: { txn: async () => ({ succeeded: true, revision: 1, results: [] }) },
    map: { self: 'a', placementRevision: 0, isStale: () => map.isMarked, onChange },
    clock,
  });
  await staleMarks.mark(() => [{ nodeId: 'b', partition: 0 }]);
  const marking = staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]).then(() => map.isMarked);
  await expect.poll(() => clock.waiting).toBe(1);
  map.isMarked = true;
  map.changed();
  expect(await marking).toBe(true);
});

it('counts stale replicas and joining nodes, but not leaving nodes', async () => {
  const placement = { bits: 0, partitions: [{ replicas: ['a', 'b'], joining: ['c'], leaving: ['d'] }] };
  const { kv, staleMarks } = await MemoryCluster.open({ names: [], placement });
  await staleMarks.mark(() => ['a', 'c', 'd'].map((nodeId) => ({ nodeId, partition: 0 })));
  await kv.txn({ success: [{ kind: 'put', key: textKey(placementKey), value: encodePlacement(placement) }] });
  const rows = await FollowedRows.open({ kv, clock: systemClock, prefix: 'cluster/', onFailed: () => {} });
  expect(countStale(rows)).toBe(2);
  await rows.close();
  await kv.close();
});
