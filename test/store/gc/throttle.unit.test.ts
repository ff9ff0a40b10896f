import { expect, it } from 'vitest';
import { BackgroundTime } from '../../../src/base/async/background-time.js';
import { limits } from '../../../src/base/limits.js';
import { Throttle } from '../../../src/store/gc/throttle.js';
import { ManualClock } from '../../support/manual-clock.js';

const { backgroundStretchMilliseconds: stretch, backgroundTimeDivisor: parts } = limits;

const restMax = 200;

it.each([
  { worked: stretch, rest: (parts - 1) * stretch },
  { worked: 2 * stretch, rest: (parts - 1) * 2 * stretch },
  { worked: restMax, rest: restMax },
])('pauses for $rest ms after $worked ms of work, and not earlier', async ({ worked, rest }) => {
  const clock = new ManualClock();
  const throttle = new Throttle(clock, new BackgroundTime(clock));
  for (let round = 0; round < 2; round++) {
    clock.advance(stretch - 1);
    await throttle.rest(restMax);
    clock.advance(worked - (stretch - 1));
    let isOver = false;
    const resting = throttle.rest(restMax).then(() => {
      isOver = true;
    });
    clock.advance(rest - 1);
    await new Promise((resolve) => setImmediate(resolve));
    expect(isOver).toBe(false);
    clock.advance(1);
    await resting;
  }
});
