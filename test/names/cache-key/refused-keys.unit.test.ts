import { expect, it } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { EvictedKeys, shareEvictedKeys } from '../../../src/names/cache-key/evicted-keys.js';
import { deletedKeyMilliseconds } from '../../../src/names/cache-key/stale-key-records.js';

/** Keys of one slot. */
const [key, rival] = [1, 2].map((byte) => toHash(new Uint8Array(32).fill(byte, 13))) as [
  ReturnType<typeof toHash>,
  ReturnType<typeof toHash>,
];
const refusal = { kind: 'quota', quotaLength: 300 } as const;

function open() {
  const time = { now: 100 * deletedKeyMilliseconds + 1 };
  const keys = new EvictedKeys(shareEvictedKeys(1), { now: () => time.now });
  keys.start(true);
  keys.refused.add(key, refusal);
  return { time, keys, refused: keys.refused };
}

it('has a refusal for a week, unless the key was written after it', () => {
  const { time, refused } = open();
  expect(refused.find(key, time.now)).toEqual({ ...refusal, at: time.now });
  expect([refused.find(key, time.now + 1), refused.find(rival)]).toEqual([undefined, undefined]);
  time.now += deletedKeyMilliseconds;
  expect(refused.find(key)).toBeUndefined();
});

it('keeps a refusal when an earlier record is dropped, but not when a later one is', () => {
  const { time, keys, refused } = open();
  keys.add(key, time.now);
  expect(refused.find(key)).toBeDefined();
  keys.add(key, time.now + 1);
  expect([refused.find(key), keys.causeOfAbsence(key)]).toEqual([undefined, 'evicted']);
});

it('forgets a refusal whose slot another has taken, and changes no other answer', () => {
  const { keys, refused } = open();
  refused.add(key, refusal);
  expect(keys.causeOfAbsence(rival)).toBe('never_stored');
  refused.add(rival, { kind: undefined, quotaLength: 0 });
  expect([refused.find(key), keys.causeOfAbsence(key)]).toEqual([undefined, 'never_stored']);
  expect(refused.find(rival)).toMatchObject({ kind: undefined });
});
