import { expect, it } from 'vitest';
import { FailedAttempt } from '../../../../src/lib/object-store/s3/attempts.js';
import { ConnectionPool } from '../../../../src/lib/object-store/s3/connection-pool.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it.each([
  { name: 'waits behind slow requests', fails: () => false, want: 10 },
  { name: 'survives single failures', fails: (count: number) => count % 2 === 0, want: 10 },
  { name: 'fails behind requests to a silent server', fails: () => true, want: 2 },
])('the queue $name', async ({ fails, want }) => {
  const clock = new ManualClock();
  const pool = new ConnectionPool(1, clock);
  let sentCount = 0;
  const send = async () => {
    clock.advance(15_000);
    if (fails(++sentCount)) throw new FailedAttempt('idle');
    return { status: 200, headers: {}, body: new Uint8Array() };
  };
  await Promise.allSettled(Array.from({ length: 10 }, () => pool.run(send, new AbortController().signal)));
  expect(sentCount).toBe(want);
});
