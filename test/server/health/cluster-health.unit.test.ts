import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { wrongNode } from '../../../src/base/network/recipient.js';
import { ClusterHealth, type ClusterHealthDeps } from '../../../src/server/health/cluster-health.js';
import { ManualClock } from '../../support/time/manual-clock.js';

function withOfflineNode(healthOf: ClusterHealthDeps['healthOf'], isForeign = false, members?: string): ClusterHealth {
  const nodes = ['a', 'b'].map((nodeId) => ({ nodeId, url: nodeId, isOnline: nodeId === 'a', capabilities: [] }));
  return new ClusterHealth({
    nodeId: 'a',
    monitor: { parts: [], conditions: async () => [] },
    clock: new ManualClock(),
    rows: { get: () => undefined, isCurrent: true },
    nodes: { list: () => nodes as unknown as ReturnType<ClusterHealthDeps['nodes']['list']>, find: () => undefined },
    members:
      members === undefined
        ? undefined
        : { list: async () => [...members].map((name, id) => ({ name, id, address: name, isVoter: true })) },
    isInOtherGroup: async () => isForeign,
    isOnBucket: true,
    map: () => undefined,
    healthOf,
  });
}

it('reports that an offline node is running, with its own conditions', async () => {
  const cause = { part: 'replicas', code: 'replicas_unreachable', state: 'failing', message: '', advice: '' } as const;
  const { conditions } = await withOfflineNode(async () => ({ conditions: [cause] })).report();
  expect(conditions).toContainEqual({ ...cause, node: 'b' });
  expect(conditions.find(({ code }) => code === 'node_offline')).toMatchObject({
    message: expect.stringContaining('is running'),
    advice: expect.not.stringContaining('replace'),
  });
});

it.each([
  { members: 'a', want: ['not_a_member'] },
  { members: 'ab', want: ['no_leader', 'node_offline'] },
])('reports $want for a node without a leader if the members are $members', async ({ members, want }) => {
  const own = { part: 'metadata', code: 'no_leader', state: 'failing', message: '', advice: '' } as const;
  const { conditions } = await withOfflineNode(async () => ({ conditions: [own] }), false, members).report();
  expect(conditions.map(({ code }) => code)).toEqual(want);
});

it.each([
  { cause: 'unauthenticated', text: 'the token has expired', isForeign: false, want: ['clock_skew', 'node_offline'] },
  { cause: 'unauthenticated', text: 'the token is invalid', isForeign: false, want: ['node_offline', 'other_cluster'] },
  { cause: 'unavailable', text: 'no metadata', isForeign: true, want: ['node_offline', 'other_cluster'] },
  { cause: 'unavailable', text: 'no connection', isForeign: false, want: ['node_offline'] },
] as const)(
  'reports $want for an offline node whose call fails with $text',
  async ({ cause, text, isForeign, want }) => {
    const health = withOfflineNode(
      () => Promise.reject(new Error('failed', { cause: new CairnError(cause, text) })),
      isForeign,
    );
    expect((await health.report()).conditions.map(({ code }) => code).sort()).toEqual(want);
  },
);

it("names the node that responds at another node's address", async () => {
  const healthOf = () => Promise.reject(wrongNode('b', 'c'));
  expect((await withOfflineNode(healthOf).report()).conditions).toMatchObject([
    { code: 'wrong_node', node: 'b', message: expect.stringContaining('reached node c') },
    { code: 'node_offline', node: 'b', message: 'the node is offline' },
  ]);
});
