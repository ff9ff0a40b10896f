import { expect, it } from 'vitest';
import { BackgroundTime } from '../../../src/base/async/background-time.js';
import { limits } from '../../../src/base/limits.js';
import { Throttle } from '../../../src/store/gc/throttle.js';
import { ManualClock } from '../../support/manual-clock.js';

const { backgroundSliceMilliseconds: stretch, backgroundTimeDivisor: divisor } = limits;

const pauseMax = 200;

it.each([
  { worked: stretch, pause: (divisor - 1) * stretch },
  { worked: 2 * stretch, pause: (divisor - 1) * 2 * stretch },
  { worked: pauseMax, pause: pauseMax },
])('pauses for $pause ms after $worked ms of work, and not earlier', async ({ worked, pause }) => {
  const clock = new ManualClock();
  const throttle = new Throttle(clock, new BackgroundTime(clock));
  for (let round = 0; round < 2; round++) {
    clock.advance(stretch - 1);
    await throttle.pause(pauseMax);
    clock.advance(worked - (stretch - 1));
    let isOver = false;
    const pausing = throttle.pause(pauseMax).then(() => {
      isOver = true;
    });
    clock.advance(pause - 1);
    await new Promise((resolve) => setImmediate(resolve));
    expect(isOver).toBe(false);
    clock.advance(1);
    await pausing;
  }
});
