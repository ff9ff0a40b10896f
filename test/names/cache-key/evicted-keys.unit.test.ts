import { expect, it } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { EvictedKeys, shareEvictedKeys } from '../../../src/names/cache-key/evicted-keys.js';
import { deletedKeyMilliseconds } from '../../../src/names/cache-key/stale-key-records.js';
import { seededRandom } from '../../support/simulation/random.js';

it('remembers the latest keys, and claims "never stored" only if it has forgotten nothing for a week', () => {
  const random = seededRandom(1);
  const newKey = () => toHash(random.bytes(32));
  let now = 100 * deletedKeyMilliseconds;
  const shared = shareEvictedKeys(1);
  const [writer, reader] = [new EvictedKeys(shared, { now: () => now }), new EvictedKeys(shared, { now: () => now })];
  const [first, other] = [newKey(), newKey()];
  const addTable = () => {
    for (let count = 0; count < 0.75 * shared.tables[0]!.length; count++) writer.add(newKey());
  };
  expect(reader.causeOfAbsence(other)).toBe('unknown');
  writer.start(true);
  writer.add(first);
  addTable();
  expect([first, other].map((key) => reader.causeOfAbsence(key))).toEqual(['evicted', 'never_stored']);
  addTable();
  const last = newKey();
  writer.add(last);
  expect([first, other, last].map((key) => reader.causeOfAbsence(key))).toEqual(['unknown', 'unknown', 'evicted']);
  now += deletedKeyMilliseconds;
  expect(reader.causeOfAbsence(other)).toBe('never_stored');
});

it('resumes in a larger cache with all keys, but not in a smaller one', () => {
  const random = seededRandom(2);
  const newKeys = (count: number) => Array.from({ length: count }, () => toHash(random.bytes(32)));
  const open = (bytes: number) => new EvictedKeys(shareEvictedKeys(bytes), { now: () => 100 * deletedKeyMilliseconds });
  const [small, large, shrunk] = [open(1), open(2 ** 32), open(1)];
  const causesOf = (keys: typeof before) => [...new Set(keys.map((key) => large.causeOfAbsence(key)))];
  const [before, after] = [newKeys(40_000), newKeys(100_000)];
  small.start(true);
  for (const key of before) small.add(key);
  expect(large.resume(small.save())).toBe(true);
  expect([causesOf(before), causesOf(after.slice(0, 1000))]).toEqual([['evicted'], ['never_stored']]);
  for (const key of after) large.add(key);
  expect([causesOf(after), causesOf(before.slice(0, 1000))]).toEqual([['evicted'], ['unknown']]);
  expect(shrunk.resume(large.save())).toBe(false);
});
