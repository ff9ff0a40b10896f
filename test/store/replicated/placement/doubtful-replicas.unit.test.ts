import { expect, it } from 'vitest';
import { replicasOfSharedAddress } from '../../../../src/store/replicated/placement/doubtful-replicas.js';

const partitions = ['abc', 'bcd', 'a', 'ad'].map((names) => ({ replicas: [...names], joining: [], leaving: [] }));

it.each([
  { balanced: 'a', want: [] },
  { balanced: 'bc', want: [] },
  { balanced: 'ab', want: ['a0', 'b0', 'c0', 'a3', 'd3'] },
])('doubts $want for the node a if $balanced have the address of a load balancer', ({ balanced, want }) => {
  const nodes = [...'abcd'].map((nodeId) => ({ nodeId, url: balanced.includes(nodeId) ? 'balancer' : nodeId }));
  const replicas = replicasOfSharedAddress({ bits: 2, partitions }, nodes, 'a');
  expect(replicas.map(({ nodeId, partition }) => nodeId + partition)).toEqual(want);
});
