// Permanently lost replicas, in a placement that several nodes change concurrently.

import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { FollowedRows } from '../../../../src/meta/followed-rows.js';
import { textKey } from '../../../../src/meta/keys.js';
import { KvState } from '../../../../src/meta/kv-state.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { FollowedMap } from '../../../../src/store/replicated/placement/followed-map.js';
import { acceptLoss, lostPartitions } from '../../../../src/store/replicated/placement/lost-partitions.js';
import { loseStore } from '../../../../src/store/replicated/placement/lost-store.js';
import { encodePlacement, type Partition, placementKey } from '../../../../src/store/replicated/placement/placement.js';
import type { DataNode } from '../../../../src/store/replicated/placement/placement-target.js';
import { staleMarkKey } from '../../../../src/store/replicated/placement/stale-marks.js';
import { MemoryRowDb } from '../../../support/metadata/memory-row-db.js';
import { seededRandom } from '../../../support/simulation/random.js';

let kv: LevelKv;
let rows: FollowedRows;
let map: FollowedMap;

beforeEach(async () => {
  kv = new LevelKv(await KvState.open(new MemoryRowDb()), 'kv');
  rows = await FollowedRows.open({ kv, clock: systemClock, prefix: 'cluster/', onFailed: () => {} });
  map = new FollowedMap({ self: '', rows, nodes: { find: () => undefined, list: () => [], onChange: () => () => {} } });
});

afterEach(async () => {
  map.close();
  await rows.close();
  await kv.close();
});

const parts = () => ({ kv, map, clock: systemClock, random: seededRandom(1) });

const partition = (replicas: string, joining = '', leaving = ''): Partition => ({
  replicas: [...replicas],
  joining: [...joining],
  leaving: [...leaving],
});

/** Writes the placement and the stale marks, each given as a node id and a partition. */
async function place(partitions: readonly Partition[], stale: readonly string[] = []): Promise<void> {
  const value = encodePlacement({ bits: Math.log2(partitions.length), partitions });
  const missed = stale.map(([nodeId, index]) => staleMarkKey({ nodeId: nodeId!, partition: Number(index) }));
  await kv.txn({
    success: [
      { kind: 'put', key: textKey(placementKey), value },
      ...missed.map((key) => ({ kind: 'put', key: textKey(key), value: new Uint8Array(0) }) as const),
    ],
  });
  await expect.poll(() => map.placement.partitions).toEqual(partitions);
}

const isKnown = (nodeId: string) => 'cdef'.includes(nodeId);
const nodes = [...'cdef'].map((nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: 'open' }));

it('a node that has lost its disk is no replica, and counts as unresponsive', async () => {
  await place([partition('abc'), partition('bcd', 'a'), partition('bcd', '', 'a'), partition('bcd')], ['a0', 'b0']);
  await Promise.all(['a', 'd'].map((nodeId) => loseStore(kv, nodeId)));
  const [a, d] = ['a', 'd'].map((nodeId) => expect.stringMatching(`^${nodeId} with`));
  await expect
    .poll(() => map.placement.partitions)
    .toEqual([
      { replicas: [a, 'b', 'c'], joining: [], leaving: [] },
      ...[1, 2, 3].map(() => ({ replicas: ['b', 'c', d], joining: [], leaving: [] })),
    ]);
  expect([map.isStale('a', 0), map.isStale('b', 0)]).toEqual([false, true]);
});

it('a partition is lost when its remaining replicas may lack blobs', async () => {
  const partitions = [
    partition('abc'),
    partition('abc'),
    partition('ab'),
    partition('acd'),
    partition('ab', '', 'c'),
    partition('a'),
    partition('c'),
  ];
  await place([...partitions, partition('cde')], ['c0', 'c3', 'd3', 'c6', 'c7', 'd7', 'e7']);
  expect(lostPartitions({ map }, isKnown)).toEqual([0, 2, 4, 5]);
});

it('accepting a loss changes only the lost partitions, which keep what is left', async () => {
  const lost = [partition('abc', 'd', 'e'), partition('ab'), partition('ab', 'f'), partition('a')];
  const whole = [partition('cde'), partition('abc'), partition('bcd'), partition('c')];
  await place([...lost, ...whole], ['c0', 'd0', 'd4']);
  await acceptLoss(parts(), isKnown, nodes);
  const { partitions } = map.placement;
  expect(partitions.slice(4)).toEqual(whole);
  expect(partitions[0]).toEqual(partition('c', '', 'ed'));
  expect(partitions[2]).toEqual(partition('f'));
  for (const at of [1, 3]) expect(nodes.map(({ nodeId }) => [nodeId])).toContainEqual(partitions[at]!.replicas);
  expect([map.isStale('c', 0), map.isStale('d', 0), map.isStale('d', 4)]).toEqual([false, false, true]);
  expect(lostPartitions({ map }, isKnown)).toEqual([]);
});

it('a lost partition stays lost if no node can take it', async () => {
  await place([partition('ab')]);
  await expect(acceptLoss(parts(), isKnown, [])).rejects.toMatchObject({ code: 'no_node' });
  expect(map.placement.partitions).toEqual([partition('ab')]);
});
