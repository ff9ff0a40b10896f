import { expect, it } from 'vitest';
import { clientNodes, supportsTwoPhaseDelete } from '../../../../src/store/replicated/placement/client-nodes.js';

const node = (nodeId: string, isOnline = true, capabilities = [supportsTwoPhaseDelete]) => ({
  nodeId,
  isOnline,
  capabilities,
});

it('lists the online nodes', () => {
  expect(clientNodes([node('a'), node('b', false)], ['a'])).toEqual(['a']);
});

it.each([
  { name: 'offline', nodes: [node('a'), node('old', false, [])], members: ['a'] },
  { name: 'known only as a Raft member', nodes: [node('a')], members: ['a', 'old'] },
])('refuses while there is an older node, $name', ({ nodes, members }) => {
  expect(() => clientNodes(nodes, members)).toThrow('upgrade old');
});
