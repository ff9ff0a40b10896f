import { expect, it } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import {
  Reconnection,
  steadyCallMilliseconds,
  streamRetriesCountMax,
} from '../../../src/client/transport/reconnection.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/random.js';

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
