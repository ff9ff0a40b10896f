import { expect, it } from 'vitest';
import { FollowedRows } from '../../../../src/meta/followed-rows.js';
import { KvState } from '../../../../src/meta/kv-state.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { nextPlacement } from '../../../../src/store/replicated/placement/next-placement.js';
import { countMoves } from '../../../../src/store/replicated/placement/partition-moves.js';
import { firstPlacement, withFilled } from '../../../../src/store/replicated/placement/placement-events.js';
import type { DataNode, PlacementTarget } from '../../../../src/store/replicated/placement/placement-target.js';
import { ReplicaRebalancing } from '../../../../src/store/replicated/repair/replica-rebalancing.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const node = (nodeId: string): DataNode => ({ nodeId, zone: '', weight: 1, use: 'open' });
const target = (...names: readonly string[]): PlacementTarget => ({
  nodes: names.map(node),
  replicationFactor: 2,
  bits: 4,
  isStale: () => false,
  backfillsPerNodeMax: 2,
});

it('reports progress until a new node has its share, and then removes the rate limit', async () => {
  const clock = new ManualClock();
  const kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'meta');
  const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed: () => {} });
  let placement = firstPlacement(target('a', 'b'), []);
  let wanted = target('a', 'b', 'c', 'd');
  let isHandingOff = true;
  const rebalancing = new ReplicaRebalancing({
    kv,
    rows,
    clock,
    countMoves: () => countMoves(placement, wanted),
    isHandingOff: () => isHandingOff,
    blobsPerGroup: async () => 10,
  });
  expect(rebalancing.info()).toMatchObject({ state: 'running', startedAt: undefined });
  // Half of 16 partitions with two replicas each.
  expect(await rebalancing.start('balance_by_capacity', 5000)).toMatchObject({ state: 'running', totalChunks: 160 });
  await expect.poll(() => rebalancing.bytesPerSecond).toBe(5000);
  clock.advance(60_000);
  placement = nextPlacement(placement, wanted);
  for (const [index, { joining }] of placement.partitions.entries()) {
    for (const nodeId of joining) placement = withFilled(placement, index, nodeId);
  }
  const { migratedChunks, estimatedCompletion } = rebalancing.info();
  expect(migratedChunks).toBe(40);
  expect(estimatedCompletion).toBe(clock.now() + 3 * 60_000);
  [placement, wanted] = [firstPlacement(target('a', 'b'), []), target('a', 'b')];
  await rebalancing.endIfDone();
  expect([rebalancing.info().state, rebalancing.bytesPerSecond]).toEqual(['running', 5000]);
  isHandingOff = false;
  await rebalancing.endIfDone();
  expect(rebalancing.info().state).toBe('completed');
  await expect.poll(() => rebalancing.bytesPerSecond).toBeUndefined();
  await rows.close();
  await kv.close();
});
