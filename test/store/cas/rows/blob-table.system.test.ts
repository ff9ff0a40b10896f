import { expect, test } from 'vitest';
import { toHash } from '../../../../src/base/digest.js';
import { BlobTable } from '../../../../src/store/cas/rows/blob-table.js';
import { seededRandom } from '../../../support/simulation/random.js';

test('stores many blobs in at most 64 bytes each', () => {
  const count = 300_000;
  const seed = 1;
  const table = BlobTable.create(seededRandom(seed));
  // Regenerate the hashes from the seed instead of storing them.
  let random = seededRandom(seed);
  for (let i = 0; i < count; i++) {
    table.set(toHash(random.bytes(32)), { size: i, segment: 1, offset: 8 * i, large: false });
    if (i >= 150_000 && i % 10_000 === 0) expect(table.byteLength / table.count).toBeLessThanOrEqual(64);
  }
  expect(table.count).toBe(count);
  expect(table.byteLength / count).toBeLessThanOrEqual(64);
  random = seededRandom(seed);
  let wrong = 0;
  for (let i = 0; i < count; i++) if (table.sizeOf(toHash(random.bytes(32))) !== i) wrong += 1;
  expect(wrong).toBe(0);
});
