import { expect, it, vi } from 'vitest';
import { logProgress } from '../../../src/store/cas/log-progress.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('records a lone commit without a timer, and commits in quick succession with one', async () => {
  const [directory, clock] = [await testDirectory(), new ManualClock()];
  const after = vi.spyOn(clock, 'after');
  const progress = logProgress({ directory, clock, mode: undefined, isLogGone: false, onFailed() {} });
  const record = (offset: number) => {
    progress.record({ segment: 1, offset });
    return progress.read()?.offset;
  };
  expect([1, 2, 3].map(record)).toEqual([1, 1, 1]);
  await clock.advance(10);
  expect(progress.read()?.offset).toBe(3);
  await clock.advance(10);
  expect(record(4)).toBe(4);
  expect(after).toHaveBeenCalledOnce();
  progress.close();
});
