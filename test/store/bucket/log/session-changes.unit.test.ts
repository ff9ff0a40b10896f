import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { CairnError, errorCode } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { textKey } from '../../../../src/meta/keys.js';
import { encodeNumber, lastChangeKey, sessionKey } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { endOfSession } from '../../../../src/store/bucket/log/heartbeat.js';
import { SessionChanges } from '../../../../src/store/bucket/log/session-changes.js';
import { openMemoryKv } from '../../../support/servers/retained.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

it('fails each queued change at its own deadline while the metadata is unavailable', async () => {
  const clock = new TurnClock(100);
  const txn = async () => {
    throw new CairnError('unavailable', 'the metadata does not respond');
  };
  const changes = new SessionChanges({ kv: { txn }, clock, random: seededRandom(1), session: 'a', onSessionLost() {} });
  const began = clock.monotonic();
  const outcomes = await Promise.all(Array.from({ length: 10 }, () => changes.make({ success: [] }).catch(errorCode)));
  expect(new Set(outcomes)).toEqual(new Set(['unavailable']));
  expect(clock.monotonic() - began).toBeLessThan(2 * bucketLimits.bucketTimeoutMilliseconds);
  clock.stop();
});

it('changes nothing after other nodes have expired the session', async () => {
  const kv = await openMemoryKv();
  const put = (key: Uint8Array, value = key) => ({ kind: 'put', key, value }) as const;
  await kv.txn({ success: [put(sessionKey('a')), put(lastChangeKey('a'), encodeNumber(0))] });
  let hasEnded = false;
  const onSessionLost = () => {
    hasEnded = true;
  };
  const changes = new SessionChanges({ kv, clock: systemClock, random: seededRandom(1), session: 'a', onSessionLost });
  const late = textKey('late');
  expect(await changes.make({ success: [put(textKey('early'))] })).toBe(true);
  await kv.txn({ success: endOfSession('a') });
  await expect(changes.make({ success: [put(late)] })).rejects.toMatchObject({ code: 'unavailable' });
  expect(hasEnded).toBe(true);
  expect(await kv.get(late)).toBeUndefined();
  await kv.close();
});
