import { expect, it } from 'vitest';
import { clientNodes } from '../../../../src/store/replicated/placement/client-nodes.js';

const node = (nodeId: string, isOnline = true) => ({ nodeId, isOnline });

it('lists the online nodes', () => {
  expect(clientNodes([node('a'), node('b', false)], ['a'])).toEqual(['a']);
});

it('refuses while a Raft member has not registered', () => {
  expect(() => clientNodes([node('a')], ['a', 'new'])).toThrow('start or remove new');
});
