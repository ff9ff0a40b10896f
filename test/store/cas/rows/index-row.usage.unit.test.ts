import { expect } from 'vitest';
import type { BlobRow } from '../../../../src/store/cas/rows/blob-table.js';
import { addToUsage, decodeUsage, encodeUsage } from '../../../../src/store/cas/rows/index-row.js';
import { SegmentUsage } from '../../../../src/store/cas/rows/segment-usage.js';
import { itRandom } from '../../../support/simulation/it-random.js';

function viewOf(value: Uint8Array) {
  const usage = decodeUsage(value);
  return [value.length, { ...usage }, new Map(usage.segmentIds().map((id) => [id, usage.blobBytes(id)]))];
}

itRandom('adds changes to an encoded usage as if it encoded their sum', 3, (random) => {
  const [rows, sum] = [[] as BlobRow[], new SegmentUsage()];
  let value = encodeUsage(sum);
  for (let round = 0; round < 50; round++) {
    const change = new SegmentUsage();
    for (const row of rows.splice(random.below(rows.length + 1), 3))
      for (const each of [sum, change]) each.removeBlob(row);
    for (let count = random.below(6); count > 0; count--) {
      const kind = random.pick<Partial<BlobRow>>([
        {},
        { keyRecord: true },
        { damaged: true },
        { collectable: 'chunk' },
      ]);
      const row = { size: random.between(1, 20), segment: random.below(10), offset: 0, large: false, ...kind };
      rows.push(row);
      for (const each of [sum, change]) each.addBlob(row);
    }
    value = addToUsage(value, change);
    expect(viewOf(value)).toEqual(viewOf(encodeUsage(sum)));
  }
});
