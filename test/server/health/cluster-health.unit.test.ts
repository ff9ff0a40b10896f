import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { ClusterHealth, type ClusterHealthDeps } from '../../../src/server/health/cluster-health.js';
import { ManualClock } from '../../support/manual-clock.js';

function withOfflineNode(healthAt: ClusterHealthDeps['healthAt'], isForeign = false): ClusterHealth {
  const nodes = ['a', 'b'].map((nodeId) => ({ nodeId, url: nodeId, isOnline: nodeId === 'a' }));
  return new ClusterHealth({
    nodeId: 'a',
    monitor: { parts: [], conditions: async () => [] },
    clock: new ManualClock(),
    rows: { get: () => undefined, isCurrent: true },
    nodes: { list: () => nodes as unknown as ReturnType<ClusterHealthDeps['nodes']['list']>, find: () => undefined },
    members: undefined,
    isInOtherGroup: async () => isForeign,
    isOnBucket: true,
    map: () => undefined,
    healthAt,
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
