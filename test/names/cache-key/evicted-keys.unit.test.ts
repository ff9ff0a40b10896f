import { expect, it } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { EvictedKeys, shareEvictedKeys } from '../../../src/names/cache-key/evicted-keys.js';
import { deletedKeyMilliseconds } from '../../../src/names/cache-key/stale-key-records.js';
import { seededRandom } from '../../support/random.js';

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
