import { expect, it } from 'vitest';
import { noNode } from '../../../src/lib/raft/node-id.js';
import { CutOffDetector } from '../../../src/meta/raft/cut-off-detector.js';

it('a node is isolated from the time when its first requests have timed out, until it has a leader', () => {
  const detector = new CutOffDetector();
  const isIsolatedAfter = (ticks: number, leader: number) => {
    for (let tick = 0; tick < ticks; tick++) detector.tick({ leader, isDiskStalled: false });
    return detector.isIsolated;
  };
  expect([isIsolatedAfter(199, noNode), isIsolatedAfter(1, noNode), isIsolatedAfter(1, 1)]).toEqual([
    false,
    true,
    false,
  ]);
});
