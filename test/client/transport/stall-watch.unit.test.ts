import { expect, it, vi } from 'vitest';
import { StallWatch } from '../../../src/client/transport/stall-watch.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('counts neither local work nor a blocked thread as a stall, and no repeated bytes as progress', async () => {
  const [clock, onStall, request] = [new ManualClock(), vi.fn(), {}];
  const watch = new StallWatch(clock, 3000, onStall);
  const move = (...totals: number[]) => {
    for (const bytes of totals) {
      watch.moved(request, bytes);
      clock.advance(1000);
    }
  };
  await watch.during({}, Promise.resolve());
  expect(clock.waiting).toBe(0);
  void watch.during(request, new Promise(() => {}));
  clock.advance(60_000);
  move(1, 2, 3, 4, 5);
  expect(onStall).not.toHaveBeenCalled();
  move(1, 2);
  expect(onStall).toHaveBeenCalledOnce();
});
