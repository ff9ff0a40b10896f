import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { RateLimiter, rateLimiterCheckMilliseconds } from '../../../../src/store/replicated/repair/rate-limiter.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

it('keeps to the rate, and releases the waiting callers when the rate ends', async () => {
  const clock = new TurnClock(100);
  let rate: number | undefined = 1000;
  const throttle = new RateLimiter(clock, () => rate);
  let takenCount = 0;
  for (let i = 0; i < 10; i++) void throttle.take(10_000).then(() => takenCount++);
  await sleep(clock, 25_000);
  expect(takenCount).toBe(3);
  rate = undefined;
  await sleep(clock, 2 * rateLimiterCheckMilliseconds);
  expect(takenCount).toBe(10);
  clock.stop();
});
