import { expect, it } from 'vitest';
import { clientNodes, supportsTwoPhaseDelete } from '../../../../src/store/replicated/placement/client-nodes.js';

const node = (nodeId: string, isOnline = true, capabilities = [supportsTwoPhaseDelete]) => ({
  nodeId,
  isOnline,
  capabilities,
});

it('names the nodes that are there', () => {
  expect(clientNodes([node('a'), node('b', false)], ['a'])).toEqual(['a']);
});

it.each([
  { name: 'away', nodes: [node('a'), node('old', false, [])], members: ['a'] },
  { name: 'known to the metadata alone', nodes: [node('a')], members: ['a', 'old'] },
])('deletes nothing as long as there is an older node, $name', ({ nodes, members }) => {
  expect(() => clientNodes(nodes, members)).toThrow('not yet old');
});
