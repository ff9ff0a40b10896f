import { expect, it } from 'vitest';
import { replicasOfSharedAddress } from '../../../../src/store/replicated/placement/doubtful-replicas.js';

const partitions = ['abc', 'bcd', 'a', 'ad'].map((names) => ({ replicas: [...names], joining: [], leaving: [] }));

it.each([
  { balanced: 'a', want: [] },
  { balanced: 'bc', want: [] },
  { balanced: 'ab', want: ['a0', 'b0', 'c0', 'a3', 'd3'] },
])('doubts $want for the node a if $balanced have the address of a load balancer', ({ balanced, want }) => {
  const nodes = [...'abcd'].map((nodeId) => ({
    nodeId,
    url: balanced.includes(nodeId) ? 'balancer' : nodeId,
    isOnline: true,
    since: 0,
  }));
  const replicas = replicasOfSharedAddress({ bits: 2, partitions }, nodes, 'a');
  expect(replicas.map(({ nodeId, partition }) => nodeId + partition)).toEqual(want);
});

it.each([
  {
    name: 'took the address after a had stopped',
    a: { isOnline: false, since: 1 },
    b: { isOnline: true, since: 2 },
    count: 0,
  },
  {
    name: 'had the address before a stopped',
    a: { isOnline: false, since: 2 },
    b: { isOnline: true, since: 1 },
    count: 5,
  },
  { name: 'stopped after a', a: { isOnline: false, since: 1 }, b: { isOnline: false, since: 2 }, count: 5 },
  { name: 'started while a was online', a: { isOnline: true, since: 1 }, b: { isOnline: true, since: 2 }, count: 5 },
  {
    name: 'had stopped before a took the address',
    a: { isOnline: true, since: 2 },
    b: { isOnline: false, since: 1 },
    count: 0,
  },
])('doubts $count replicas for the node a if b $name', ({ a, b, count }) => {
  const nodes = [
    { nodeId: 'a', url: 'same', ...a },
    { nodeId: 'b', url: 'same', ...b },
  ];
  expect(replicasOfSharedAddress({ bits: 2, partitions }, nodes, 'a')).toHaveLength(count);
});
