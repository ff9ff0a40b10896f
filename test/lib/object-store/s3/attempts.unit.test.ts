import { expect, it } from 'vitest';
import { FailedAttempt, withRetries } from '../../../../src/lib/object-store/s3/attempts.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it.each([
  { name: 'a silent server', transfer: 0, grace: 0, want: [4000, 8000, 8000] },
  { name: 'a server that falls silent after a long transfer', transfer: 600_000, grace: 0, want: [4000, 8000, 8000] },
  { name: 'a large upload', transfer: 0, grace: 16_000, want: [20_000, 16_000] },
])('counts only the silence of $name', async ({ transfer, grace, want }) => {
  const clock = new ManualClock();
  const timeouts: number[] = [];
  const attempt = async (timeout: number) => {
    clock.advance((timeouts.push(timeout) === 1 ? transfer : 0) + timeout);
    throw new FailedAttempt('idle', { silentMilliseconds: timeout, skipsBackoff: true });
  };
  const call = withRetries({ clock, random: seededRandom(1) }, new AbortController().signal, attempt, grace);
  await expect(call).rejects.toBeInstanceOf(FailedAttempt);
  expect(timeouts).toEqual(want);
});
