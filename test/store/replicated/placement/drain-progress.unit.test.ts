import { expect, it } from 'vitest';
import { drainProgress } from '../../../../src/store/replicated/placement/drain-progress.js';
import type { DataNode } from '../../../../src/store/replicated/placement/placement-target.js';

type Uses = Record<string, DataNode['use']>;
const three: Uses = { a: 'draining', b: 'open', c: 'open' };

it.each<{ name: string; uses: Uses; replicas: string; leaving?: string; isOnline?: boolean; want: RegExp | undefined }>(
  [
    {
      name: 'does not wait if there is an extra node',
      uses: { ...three, d: 'open' },
      replicas: 'abc',
      want: undefined,
    },
    {
      name: 'waits for a node to be added',
      uses: three,
      replicas: 'abc',
      want: /, or accept fewer with `cairn cluster replicas 2/,
    },
    {
      name: 'advises fewer replicas only after the return of a node',
      uses: { ...three, c: 'kept' },
      replicas: 'abc',
      want: /bring back c and only then accept fewer/,
    },
    {
      name: 'waits for an extra node that is offline',
      uses: { ...three, d: 'kept' },
      replicas: 'abc',
      want: /maintenance: d$/,
    },
    { name: 'waits for the node itself', uses: three, replicas: 'bc', leaving: 'a', isOnline: false, want: /start it/ },
  ],
)('$name', ({ uses, replicas, leaving = '', isOnline = true, want }) => {
  const nodes = Object.entries(uses).map(([nodeId, use]) => ({ nodeId, use, zone: '', weight: 1 }));
  const placement = { bits: 0, partitions: [{ replicas: [...replicas], joining: [], leaving: [...leaving] }] };
  expect(drainProgress({ nodeId: 'a', isOnline }, { placement, nodes, replicas: 3 })).toEqual({
    partitionsLeft: 1,
    waitsBecause: want && expect.stringMatching(want),
  });
});
