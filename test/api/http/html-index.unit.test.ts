import { expect, it } from 'vitest';
import { htmlIndex, type IndexEntry, sortedIndexCountMax } from '../../../src/api/http/html-index.js';
import type { BodyPieces } from '../../../src/api/http/response.js';

it.each([
  { name: 'sorts numbers by value', count: sortedIndexCountMax, path: '', isSorted: true },
  { name: 'streams many entries unsorted', count: sortedIndexCountMax + 3, path: '', isSorted: false },
  { name: 'streams long paths unsorted', count: 200, path: 'a/'.repeat(2000), isSorted: false },
])('$name', async ({ count, path, isSorted }) => {
  const names = Array.from({ length: count }, (_, index) => `f=${index}`);
  async function* entries(): AsyncGenerator<IndexEntry> {
    for (const name of names.toSorted()) yield { name, kind: 'file' };
  }
  const response = await htmlIndex({ supportsChunked: true }, {}, { rootName: '', path, archiveUrl: '', entries });
  const body = response.body as BodyPieces;
  let text = '';
  for (let piece = await body.next(); piece !== undefined; piece = await body.next()) text += Buffer.from(piece);
  expect(text.match(/(?<=href=")f=\d+/g)).toEqual(isSorted ? names : names.toSorted());
});
