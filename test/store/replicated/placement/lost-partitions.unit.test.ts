// Permanently lost replicas, in a placement that several nodes change concurrently.

import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { FollowedRows } from '../../../../src/meta/followed-rows.js';
import { textKey } from '../../../../src/meta/keys.js';
import { KvState } from '../../../../src/meta/kv-state.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { MemoryRowDb } from '../../../../src/meta/memory-row-db.js';
import { FollowedMap } from '../../../../src/store/replicated/placement/followed-map.js';
import { acceptLoss, lostGroups } from '../../../../src/store/replicated/placement/lost-partitions.js';
import { loseStore } from '../../../../src/store/replicated/placement/lost-store.js';
import {
  encodePlacement,
  type PlacementGroup,
  placementKey,
} from '../../../../src/store/replicated/placement/placement.js';
import type { DataNode } from '../../../../src/store/replicated/placement/placement-target.js';
import { behindKey } from '../../../../src/store/replicated/placement/stale-marks.js';
import { seededRandom } from '../../../support/random.js';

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

const group = (replicas: string, joining = '', leaving = ''): PlacementGroup => ({
  replicas: [...replicas],
  joining: [...joining],
  leaving: [...leaving],
});

/** Writes the placement and the stale marks, each given as a node id and a partition. */
async function place(groups: readonly PlacementGroup[], stale: readonly string[] = []): Promise<void> {
  const value = encodePlacement({ bits: Math.log2(groups.length), groups });
  const missed = stale.map(([nodeId, index]) => behindKey({ nodeId: nodeId!, group: Number(index) }));
  await kv.txn({
    success: [
      { kind: 'put', key: textKey(placementKey), value },
      ...missed.map((key) => ({ kind: 'put', key: textKey(key), value: new Uint8Array(0) }) as const),
    ],
  });
  await expect.poll(() => map.placement.groups).toEqual(groups);
}

const isKnown = (nodeId: string) => 'cdef'.includes(nodeId);
const nodes = [...'cdef'].map((nodeId): DataNode => ({ nodeId, zone: '', weight: 1, use: 'open' }));

it('a node that has lost its disk is no replica, and counts as unresponsive', async () => {
  await place([group('abc'), group('bcd', 'a'), group('bcd', '', 'a'), group('bcd')], ['a0', 'b0']);
  await Promise.all(['a', 'd'].map((nodeId) => loseStore(kv, nodeId)));
  const [a, d] = ['a', 'd'].map((nodeId) => expect.stringMatching(`^${nodeId} with`));
  await expect
    .poll(() => map.placement.groups)
    .toEqual([
      { replicas: [a, 'b', 'c'], joining: [], leaving: [] },
      ...[1, 2, 3].map(() => ({ replicas: ['b', 'c', d], joining: [], leaving: [] })),
    ]);
  expect([map.isBehind('a', 0), map.isBehind('b', 0)]).toEqual([false, true]);
});

it('a partition is lost when its remaining replicas may lack blobs', async () => {
  const groups = [group('abc'), group('abc'), group('ab'), group('acd'), group('ab', '', 'c'), group('a'), group('c')];
  await place([...groups, group('cde')], ['c0', 'c3', 'd3', 'c6', 'c7', 'd7', 'e7']);
  expect(lostGroups({ map }, isKnown)).toEqual([0, 2, 4, 5]);
});

it('accepting a loss changes only the lost partitions, which keep what is left', async () => {
  const lost = [group('abc', 'd', 'e'), group('ab'), group('ab', 'f'), group('a')];
  const whole = [group('cde'), group('abc'), group('bcd'), group('c')];
  await place([...lost, ...whole], ['c0', 'd0', 'd4']);
  await acceptLoss(parts(), isKnown, nodes);
  const { groups } = map.placement;
  expect(groups.slice(4)).toEqual(whole);
  expect(groups[0]).toEqual(group('c', '', 'ed'));
  expect(groups[2]).toEqual(group('f'));
  for (const at of [1, 3]) expect(nodes.map(({ nodeId }) => [nodeId])).toContainEqual(groups[at]!.replicas);
  expect([map.isBehind('c', 0), map.isBehind('d', 0), map.isBehind('d', 4)]).toEqual([false, false, true]);
  expect(lostGroups({ map }, isKnown)).toEqual([]);
});

it('a lost partition stays lost if no node can take it', async () => {
  await place([group('ab')]);
  await expect(acceptLoss(parts(), isKnown, [])).rejects.toMatchObject({ code: 'no_node' });
  expect(map.placement.groups).toEqual([group('ab')]);
});
