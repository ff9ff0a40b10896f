import { expect, it } from 'vitest';
import { noNode } from '../../../src/lib/raft/node-id.js';
import { CutOffDetector } from '../../../src/meta/raft/cut-off-detector.js';

it.each([
  { name: 'during an ordinary election', ticks: 59, want: false },
  { name: 'without a leader or any message', ticks: 60, want: true },
  { name: 'during a slow election', ticks: 199, hears: true, want: false },
  { name: 'while its own disk is slow', ticks: 199, isDiskStalled: true, want: false },
  { name: 'in a minority, once requests time out', ticks: 200, hears: true, want: true },
])('a node $name is isolated: $want', ({ ticks, hears, isDiskStalled = false, want }) => {
  const detector = new CutOffDetector();
  for (let tick = 0; tick < ticks; tick++) {
    if (hears) detector.heard();
    detector.tick({ leader: noNode, isDiskStalled });
  }
  expect(detector.isIsolated).toBe(want);
  detector.tick({ leader: 1, isDiskStalled });
  expect(detector.isIsolated).toBe(false);
});
