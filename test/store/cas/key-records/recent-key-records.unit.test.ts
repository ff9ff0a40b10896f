import { expect, it } from 'vitest';
import { toHash } from '../../../../src/base/digest.js';
import { RecentKeyRecords } from '../../../../src/store/cas/key-records/recent-key-records.js';

it('caches a key record only for the location that it was read from', () => {
  const keyRecords = new RecentKeyRecords();
  const key = toHash(new Uint8Array(32).fill(1));
  const keyRecord = new Uint8Array(40).fill(2);
  const place = { segment: 3, offset: 4 };
  expect(keyRecords.get(key, place)).toBeUndefined();
  keyRecords.set(key, place, keyRecord);
  expect(keyRecords.get(key, place)).toEqual(keyRecord);
  expect(keyRecords.get(key, { segment: 3, offset: 5 })).toBeUndefined();
  expect(keyRecords.get(key, { segment: 4, offset: 4 })).toBeUndefined();
  // This key maps to the same cell.
  const other = new Uint8Array(32).fill(1);
  other[31] = 2;
  expect(keyRecords.get(toHash(other), place)).toBeUndefined();
});
