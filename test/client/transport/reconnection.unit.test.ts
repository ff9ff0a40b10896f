import { expect, it, vi } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import {
  Reconnection,
  steadyCallMilliseconds,
  streamRetriesCountMax,
} from '../../../src/client/transport/reconnection.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const { kvRetryMilliseconds } = metadataLimits;

/** Makes failing calls of the given duration until the policy gives up, and counts them. Stops at 100. */
async function callsThatFail(milliseconds: number, { progressAt = -1, code = 'unavailable' as const } = {}) {
  const clock = new ManualClock();
  const reconnection = new Reconnection({ clock, random: seededRandom(1) }, undefined);
  for (let count = 1; count <= 100; count++) {
    reconnection.begin();
    if (count === progressAt) reconnection.progress();
    clock.advance(milliseconds);
    const waited = reconnection.failed(new CairnError(code, 'gone')).then(() => 'again', errorCode);
    clock.advance(kvRetryMilliseconds.most);
    if ((await waited) === code) return count;
  }
  return Number.POSITIVE_INFINITY;
}

it('gives up if calls fail immediately without progress', async () => {
  expect(await callsThatFail(0)).toBe(streamRetriesCountMax + 1);
  expect(await callsThatFail(0, { progressAt: 10 })).toBe(streamRetriesCountMax + 10);
});

it('keeps reconnecting if calls last long enough, as when idle connections are dropped', async () => {
  expect(await callsThatFail(steadyCallMilliseconds)).toBe(Number.POSITIVE_INFINITY);
});

/** Makes one call that gets a response, and fails after that time. Returns the error code if the policy gives up. */
async function failsAfter(clock: ManualClock, reconnection: Reconnection, milliseconds: number, hasBacklog = false) {
  reconnection.begin();
  reconnection.responded(hasBacklog);
  clock.advance(milliseconds);
  const waited = reconnection.failed(new CairnError('unavailable', 'gone')).catch(errorCode);
  clock.advance(kvRetryMilliseconds.most);
  return waited;
}

it.each([
  { hasBacklog: false, want: undefined },
  { hasBacklog: true, want: 'unavailable' },
])('counts long calls as an outage only with a backlog: $hasBacklog', async ({ hasBacklog, want }) => {
  const clock = new ManualClock();
  const reconnection = new Reconnection({ clock, random: seededRandom(1) }, undefined, steadyCallMilliseconds);
  await failsAfter(clock, reconnection, steadyCallMilliseconds, hasBacklog);
  expect(await failsAfter(clock, reconnection, steadyCallMilliseconds, hasBacklog)).toBe(want);
});

it('reports each outage of a quiet stream', async () => {
  const [clock, onOutage] = [new ManualClock(), vi.fn()];
  const reconnection = new Reconnection({ clock, random: seededRandom(1) }, undefined, 60_000, onOutage);
  for (const milliseconds of [0, 0, 0, steadyCallMilliseconds, 0, 0])
    await failsAfter(clock, reconnection, milliseconds);
  expect(onOutage).toHaveBeenCalledTimes(2);
});
