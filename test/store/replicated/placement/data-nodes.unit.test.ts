import { describe, expect, it } from 'vitest';
import type { ClusterNode } from '../../../../src/cluster/node-rows.js';
import { dataNodes, nodeDownMillisecondsMax } from '../../../../src/store/replicated/placement/data-nodes.js';

const now = 1_800_000_000_000;

const node = (differences: Partial<ClusterNode>): ClusterNode => ({
  nodeId: 'n',
  url: 'http://127.0.0.1:1',
  zone: '',
  capabilities: [],
  capacityBytes: 500,
  roles: ['datanode'],
  isOnline: true,
  since: now - 1000,
  state: 'online',
  ...differences,
});

describe('dataNodes', () => {
  it.each<[string, Partial<ClusterNode>, string]>([
    ['that is there', {}, 'open'],
    ['that has just stopped', { isOnline: false, state: 'offline' }, 'kept'],
    [
      'that has been away for long',
      { isOnline: false, state: 'offline', since: now - nodeDownMillisecondsMax },
      'lost',
    ],
    ['in maintenance', { isOnline: false, state: 'maintenance', since: 0 }, 'kept'],
    ['that is to be emptied', { state: 'draining' }, 'draining'],
    ['that is to be emptied, and has been away for long', { isOnline: false, state: 'draining', since: 0 }, 'lost'],
  ])('classifies a node %s', (_, differences, use) => {
    expect(dataNodes([node(differences)], now)).toEqual([
      { nodeId: 'n', zone: '', weight: 500, use, isFull: false, isSilent: differences.isOnline === false },
    ]);
  });

  it('places blobs on masters only if there is no datanode', () => {
    const master = node({ nodeId: 'm', roles: ['master'] });
    expect(dataNodes([master], now).map(({ use }) => use)).toEqual(['open']);
    expect(dataNodes([master, node({})], now).map(({ use }) => use)).toEqual(['excluded', 'open']);
  });
});
