import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { ClusterHealth, type ClusterHealthDeps } from '../../../src/server/health/cluster-health.js';
import { ManualClock } from '../../support/manual-clock.js';

it.each([
  { cause: 'unauthenticated', text: 'the token has expired', isForeign: false, want: ['clock_skew', 'node_offline'] },
  { cause: 'unauthenticated', text: 'the token is invalid', isForeign: false, want: ['node_offline', 'other_cluster'] },
  { cause: 'unavailable', text: 'no metadata', isForeign: true, want: ['node_offline', 'other_cluster'] },
  { cause: 'unavailable', text: 'no connection', isForeign: false, want: ['node_offline'] },
] as const)(
  'reports $want for an offline node whose call fails with $text',
  async ({ cause, text, isForeign, want }) => {
    const nodes = ['a', 'b'].map((nodeId) => ({ nodeId, url: nodeId, isOnline: nodeId === 'a' }));
    const health = new ClusterHealth({
      nodeId: 'a',
      monitor: { parts: [], conditions: async () => [] },
      clock: new ManualClock(),
      rows: { get: () => undefined, isCurrent: true },
      nodes: { list: () => nodes as unknown as ReturnType<ClusterHealthDeps['nodes']['list']>, find: () => undefined },
      members: undefined,
      isInOtherGroup: async () => isForeign,
      isOnBucket: true,
      map: () => undefined,
      healthAt: () => Promise.reject(new Error('failed', { cause: new CairnError(cause, text) })),
    });
    expect((await health.report()).conditions.map(({ code }) => code).sort()).toEqual(want);
  },
);
