// Which stores count as departed, so that other nodes may release their chunk claims.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { forgetNodeTxn } from '../../../../src/cluster/node-rows.js';
import { FollowedRows } from '../../../../src/meta/followed-rows.js';
import { hasStoreDeparted, recordStoreId } from '../../../../src/store/replicated/placement/lost-store.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';

type Change = (cluster: MemoryCluster) => unknown;

const offline =
  (nodeId: string): Change =>
  ({ down }) =>
    down.add(nodeId);
const forget: Change = ({ kv }) => kv.txn(forgetNodeTxn('unregistered'));
const withOwnBlobs: Change = ({ withPreexistingBlobs }) => withPreexistingBlobs.add('idle');

it.each<{ name: string; store: string; changes: Change[]; want: boolean }>([
  { name: 'an online node', store: 'idle', changes: [], want: false },
  { name: 'an offline replica', store: 'placed', changes: [offline('placed')], want: false },
  { name: 'an offline node that is no replica', store: 'idle', changes: [offline('idle')], want: true },
  {
    name: 'one that has not handed off its blobs',
    store: 'idle',
    changes: [offline('idle'), withOwnBlobs],
    want: false,
  },
  {
    name: 'a node with a new disk',
    store: 'placed',
    changes: [({ kv }) => recordStoreId(kv, 'placed', 'new')],
    want: true,
  },
  { name: 'a node that is about to join', store: 'unregistered', changes: [], want: false },
  { name: 'a forgotten node', store: 'unregistered', changes: [forget], want: true },
  {
    name: "a node that is about to join under a forgotten node's name",
    store: 'new',
    changes: [forget, ({ kv }) => recordStoreId(kv, 'unregistered', 'new')],
    want: false,
  },
])('the store of $name: $want', async ({ store, changes, want }) => {
  const cluster = await MemoryCluster.open({ names: ['placed', 'idle'], placement: roundPlacement(['placed'], 1) });
  const { kv } = cluster;
  for (const nodeId of ['placed', 'idle', 'unregistered']) await recordStoreId(kv, nodeId, nodeId);
  for (const change of changes) await change(cluster);
  const rows = await FollowedRows.open({ kv, clock: systemClock, prefix: 'cluster/', onFailed: () => {} });
  expect(hasStoreDeparted(rows, cluster.mapAt('placed'), store)).toBe(want);
  await rows.close();
  await cluster.close();
});
