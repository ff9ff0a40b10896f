import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { fileChunks } from '../../../src/client/local/file-chunks.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const mib = 2 ** 20;
const content = Buffer.from(seededRandom(1).bytes(4 * mib + 5));

it.each([
  { start: 0, size: undefined },
  { start: 7, size: mib + 7 },
  { start: 7, size: mib + 20_000 },
  { start: mib - 1, size: 4 * mib },
  { start: 100, size: 100 },
])('reads from $start to $size, and then frees its buffers', async ({ start, size }) => {
  const path = join(await testDirectory(), 'file');
  await writeFile(path, content);
  const [chunks, copies]: [Uint8Array[], Uint8Array[]] = [[], []];
  for await (const chunk of fileChunks(path, size, start)) {
    chunks.push(chunk);
    copies.push(new Uint8Array(chunk));
  }
  expect(Buffer.concat(copies).equals(content.subarray(start, size))).toBe(true);
  expect(chunks.filter(({ length }) => length > 0)).toHaveLength(0);
});
