import { expect, it } from 'vitest';
import { type BlobHash, hashHex, toHash } from '../../../../src/base/digest.js';
import { type BlobRow, BlobTable } from '../../../../src/store/cas/rows/blob-table.js';
import { tablePage } from '../../../../src/store/cas/rows/table-pages.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { seededRandom } from '../../../support/simulation/random.js';

const row: BlobRow = { size: 7, segment: 1, offset: 0, large: false };

function listAll(table: BlobTable, limit: number, after: BlobHash | undefined, until?: BlobHash): string[] {
  const { blobs, next } = tablePage(table, { after, until, limit });
  const listed = blobs.map(({ hash, size }) => `${hashHex(hash)} ${size}`);
  return next === undefined ? listed : [...listed, ...listAll(table, limit, next, until)];
}

itRandom('lists each blob once, from any position to the end and from the start to that position', 20, (random) => {
  const table = BlobTable.create(random);
  const hashes = Array.from({ length: random.pick([0, 3, 3000]) }, () => toHash(random.bytes(32)));
  for (const hash of hashes) table.set(hash, row);
  const start = toHash(random.pick([random.bytes(32), new Uint8Array(32), new Uint8Array(32).fill(0xff)]));
  const limit = random.pick([1, 100, 10_000]);
  const listed = [...listAll(table, limit, start), ...listAll(table, limit, undefined, start)];
  expect(listed.sort()).toEqual(hashes.map((hash) => `${hashHex(hash)} 7`).sort());
});

it.each([
  { other: { damaged: true }, count: 0 },
  { other: { keyRecord: true }, count: 0 },
  { other: { collectable: 'chunk' }, count: 0 },
  { other: { collectable: true }, count: 1 },
] as const)('lists $count of a row with $other', ({ other, count }) => {
  const random = seededRandom(1);
  const table = BlobTable.create(random);
  table.set(toHash(random.bytes(32)), { ...row, ...other });
  expect(listAll(table, 10, undefined)).toHaveLength(count);
});
