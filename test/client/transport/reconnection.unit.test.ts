import { expect, it } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { limits } from '../../../src/base/limits.js';
import { Reconnection } from '../../../src/client/transport/reconnection.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/random.js';

const { streamRetriesCountMax, steadyCallMilliseconds, kvRetryMilliseconds } = limits;

/** Makes calls that each last so long, and counts those that fail before one is the last; at most a hundred. */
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

it('gives up when calls fail at once and bring nothing', async () => {
  expect(await callsThatFail(0)).toBe(streamRetriesCountMax + 1);
  expect(await callsThatFail(0, { progressAt: 10 })).toBe(streamRetriesCountMax + 10);
});

it('goes on for as long as calls last a while, as on a line that breaks whenever it is idle', async () => {
  expect(await callsThatFail(steadyCallMilliseconds)).toBe(Number.POSITIVE_INFINITY);
});
