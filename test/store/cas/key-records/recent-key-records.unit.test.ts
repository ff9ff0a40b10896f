import { expect, it } from 'vitest';
import { RecentKeyRecords, shareRecentKeyRecords } from '../../../../src/store/cas/key-records/recent-key-records.js';

const placeOf = (index: number) => ({ segment: index % 7, offset: 2 ** 31 + 128 * index, size: 41 });

function recordOf(index: number): Uint8Array {
  const record = Buffer.alloc(41, index);
  record.writeUInt32LE(index, 37);
  return new Uint8Array(record);
}

/** Writes `count` records, and returns the fraction that another thread's view finds. */
function hitRate(bytesMax: number, count: number): number {
  const writer = new RecentKeyRecords(shareRecentKeyRecords(bytesMax));
  for (let index = 0; index < count; index++) {
    writer.growFor(index + 1);
    writer.set(placeOf(index), recordOf(index));
  }
  const reader = new RecentKeyRecords(writer.memory);
  let hits = 0;
  for (let index = 0; index < count; index++) {
    const found = reader.get(placeOf(index));
    if (found === undefined) continue;
    if (Buffer.compare(found, recordOf(index)) !== 0) throw new Error(`record ${index} has wrong bytes`);
    hits++;
  }
  return hits / count;
}

it('caches a short key record only for the location that it was read from', () => {
  const recent = new RecentKeyRecords();
  const place = placeOf(3);
  expect(recent.get({ segment: 0, offset: 0, size: 41 })).toBeUndefined();
  expect(recent.get(place)).toBeUndefined();
  recent.set(place, recordOf(3));
  expect(recent.get(place)).toEqual(recordOf(3));
  expect(recent.get({ ...place, offset: place.offset + 1 })).toBeUndefined();
  // Enough segments that some share the record's set.
  const others = Array.from({ length: 50_000 }, (_, index) => ({ ...place, segment: place.segment + 1 + index }));
  expect(others.filter((other) => recent.get(other) !== undefined)).toEqual([]);
  recent.set(placeOf(4), new Uint8Array(45));
  expect(recent.get({ ...placeOf(4), size: 45 })).toBeUndefined();
});

it('keeps its records while it grows', () => {
  expect(hitRate(2 ** 26, 150_000)).toBeGreaterThan(0.9);
});

it('stops growing at its limit', () => {
  const bytesMax = 2 ** 21;
  expect(shareRecentKeyRecords(bytesMax).byteLength).toBeLessThanOrEqual(bytesMax);
  expect(hitRate(bytesMax, 150_000)).toBeCloseTo(2 ** 15 / 150_000, 1);
});
