import { expect, it } from 'vitest';
import { Rate } from '../../../src/web/uploads/rate.js';

it('measures the rate over a sliding window', () => {
  const rate = new Rate();
  expect(rate.perSecond).toBeUndefined();
  rate.add(0, 0);
  rate.add(100, 1000);
  expect(rate.perSecond).toBeUndefined();
  rate.add(1000, 1000);
  expect(rate.perSecond).toBe(1000);
  for (let second = 2; second <= 20; second++) rate.add(1000 * second, 1000 + 50 * (second - 1));
  expect(rate.perSecond).toBe(50);
  rate.reset();
  expect(rate.perSecond).toBeUndefined();
});
