// A blob's row is the same whether it comes from its record, a table slot or the index.

import { expect, it } from 'vitest';
import { toDigest, toHash } from '../../../../src/base/digest.js';
import { blockCount } from '../../../../src/lib/log/block-checksums.js';
import { type NewRecord, recordBytes } from '../../../../src/lib/log/record.js';
import { compressionGainFractionMin } from '../../../../src/store/cas/encoding/compress-blob.js';
import {
  blobRecordBytes,
  chunkedBlobRecord,
  compressedPackedRecord,
  decodeBlobRecord,
  frameEntryBytes,
  largeBlobRecord,
  type PlacedBlob,
  rowOf,
} from '../../../../src/store/cas/rows/blob-records.js';
import {
  decodeRow,
  decodeUsage,
  encodeRow,
  encodeRowKey,
  encodeUsage,
} from '../../../../src/store/cas/rows/index-row.js';
import { SegmentUsage } from '../../../../src/store/cas/rows/segment-usage.js';
import { type BlobRow, readRow, wordsPerSlot, writeRow } from '../../../../src/store/cas/rows/table-slot.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import type { SeededRandom } from '../../../support/simulation/random.js';

/** A record, and what its row must say. */
function randomRecord(random: SeededRandom): { record: NewRecord; want: Partial<BlobRow>; storedSize?: number } {
  const kind = random.pick(['packed', 'plain', 'compressed', 'chunked'] as const);
  const collectable = random.pick([undefined, true, 'chunk'] as const);
  const large = random.pick([65_537, 2 ** 17, 2 ** 17 + 1, 2 ** 32, 2 ** 32 + 1, random.between(65_537, 2 ** 30)]);
  const size = kind === 'packed' ? random.pick([1024, 65_536, random.between(1024, 65_536)]) : large;
  const digest = toDigest(toHash(random.bytes(32)), size);
  const storedSizeMax = Math.floor((1 - compressionGainFractionMin) * size);
  const storedSize = random.pick([9, storedSizeMax, random.between(9, storedSizeMax)]);
  const file = { file: random.below(2 ** 32), unsynced: false, collectable };
  const want = { size, collectable };
  if (kind === 'packed') {
    const record = compressedPackedRecord(digest, [new Uint8Array(storedSize)], collectable);
    return { record, storedSize, want: { ...want, large: false, encoding: 'compressed' } };
  }
  if (kind === 'compressed') {
    const record = largeBlobRecord(digest, { ...file, storedSize }, new Uint8Array(frameEntryBytes * blockCount(size)));
    return { record, storedSize, want: { ...want, large: true, encoding: 'compressed' } };
  }
  if (kind === 'chunked') {
    const record = chunkedBlobRecord(digest, { root: digest.hash, bytes: size, chunkCount: 2 }, collectable);
    return { record, want: { ...want, large: false, encoding: 'chunked' } };
  }
  const isMovable = random.chance(0.5) || undefined;
  const record = largeBlobRecord(digest, { ...file, isMovable }, new Uint8Array(4 * blockCount(size)));
  return { record, want: { ...want, large: true, encoding: undefined, isMovable } };
}

itRandom('a row of any form survives its record, a table slot and the index', 300, (random) => {
  const { record, want, storedSize } = randomRecord(random);
  const blob = decodeBlobRecord({ ...record, payloadBytes: record.payload.length }) as PlacedBlob;
  const placed = rowOf(blob, { segment: random.below(2 ** 32), offset: random.below(2 ** 32) });
  expect(placed).toMatchObject(want);
  expect(blobRecordBytes(placed)).toBe(recordBytes(record.meta.length, record.payload.length));
  const excess = (placed.storedSize ?? 0) - (storedSize ?? 0);
  expect(excess >= 0 && excess < Math.max(4, placed.size / 8000)).toBe(true);

  const hint = random.chance(0.5) ? 'incompressible' : undefined;
  const row: BlobRow = { ...placed, encoding: placed.encoding ?? hint, damaged: random.chance(0.5) || undefined };
  const slot = new Uint32Array(wordsPerSlot);
  writeRow(slot, 0, row);
  expect(readRow(slot, 0)).toEqual(row);
  const key = encodeRowKey(blob.digest.hash);
  expect(decodeRow(key, encodeRow(key, row))).toEqual(row);
});

const plain: BlobRow = { size: 100_000, segment: 1, offset: 8, large: true };

it.each<{ name: string; row: BlobRow }>([
  { name: 'a plain blob', row: { ...plain, isMovable: true, encoding: 'incompressible' } },
  { name: 'a key record', row: { ...plain, size: 50, large: false, keyRecord: true } },
  { name: 'a compressed blob', row: { ...plain, encoding: 'compressed', storedSize: 800 } },
  { name: 'a chunked blob', row: { ...plain, large: false, encoding: 'chunked' } },
  { name: 'a chunk', row: { ...plain, collectable: 'chunk' } },
])('encodes the totals of $name', ({ row }) => {
  const usage = new SegmentUsage();
  for (const each of [plain, row]) usage.addBlob(each);
  const value = encodeUsage(usage);
  expect(value[0]).toBe(3);
  expect({ ...decodeUsage(value) }).toEqual({ ...usage });
  expect(decodeUsage(value).blobBytes(1)).toBe(usage.blobBytes(1));
});

it.each([
  { keyRecords: 0, hex: '010000000000000002000000000000002c0100000000000001000000f40100000000000038b982fc' },
  {
    keyRecords: 4,
    hex: '020000000000000002000000000000002c010000000000000400000000000000000000000000000001000000f401000000000000ddb6b29b',
  },
])('decodes the totals of versions 1 and 2, with $keyRecords key records', ({ keyRecords, hex }) => {
  const usage = decodeUsage(Buffer.from(hex, 'hex'));
  expect([usage.blobs, usage.bytes, usage.keyRecords, usage.blobBytes(1)]).toEqual([2, 300, keyRecords, 500]);
});
