import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { kib, mib } from '../../../src/base/units.js';
import { sampleSimilarity } from '../../../src/client/sync/sample-similarity.js';
import { noise, spliced } from '../../support/content/edits.js';
import { testDirectory } from '../../support/servers/tiers.js';

const size = 8 * mib;
const [one, other] = [noise(1, size), noise(2, size)];
const { signal } = new AbortController();

/** Has 8 KiB of zeros in every 20 KiB. */
function padded(bytes: Uint8Array, first: number): Buffer {
  const content = Buffer.from(bytes);
  for (let at = first; at + 8 * kib < size; at += 20 * kib) content.fill(0, at, at + 8 * kib);
  return content;
}

/** Inserts 300 bytes after every 100,000. */
function grown(bytes: Uint8Array): Buffer {
  const starts = Array.from({ length: Math.ceil(size / 100_000) }, (_, index) => index * 100_000);
  return Buffer.concat(starts.flatMap((at) => [bytes.subarray(at, at + 100_000), Buffer.alloc(300, 'row')]));
}

it.each([
  { name: 'unrelated content', added: () => other, want: 0 },
  { name: 'a new second half', added: () => Buffer.concat([one.subarray(0, size / 2), other], size), want: 0.5 },
  { name: 'a long append', added: () => Buffer.concat([one, other], 1.5 * size), want: 1 },
  { name: 'a long insertion', added: () => spliced(one, size / 4, 'x'.repeat(mib + 1)), want: 1 },
  { name: 'a long deletion', added: () => spliced(one, 0, '', mib + 1), want: 7 / 8 },
  { name: 'insertions throughout', added: () => grown(one), want: 1 },
  {
    name: 'empty space at the same offsets',
    earlier: () => Buffer.alloc(size),
    added: () => Buffer.alloc(size),
    want: 1,
  },
  { name: 'only padding in common', earlier: () => padded(one, 1500), added: () => padded(other, 11_500), want: 0 },
])('estimates $want for $name', async ({ earlier = () => one, added, want }) => {
  const directory = await testDirectory();
  await writeFile(join(directory, 'earlier'), earlier());
  await writeFile(join(directory, 'added'), added());
  expect(await sampleSimilarity(join(directory, 'added'), join(directory, 'earlier'), signal)).toBe(want);
});

it('finds nothing in a file that has been deleted, or replaced by a directory', async () => {
  const directory = await testDirectory();
  await writeFile(join(directory, 'added'), one);
  for (const earlier of [join(directory, 'gone'), directory]) {
    expect(await sampleSimilarity(join(directory, 'added'), earlier, signal)).toBe(0);
  }
});
