import { expect, it } from 'vitest';
import { type PartSource, readParts } from '../../../src/api/flow/read-parts.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { CairnError } from '../../../src/base/errors.js';
import { fileLimits } from '../../../src/base/limits/file.js';
import { seededRandom } from '../../support/simulation/random.js';

const content = seededRandom(1).bytes(200_000);
const ranges = Array.from({ length: 40 }, (_, i) => ({ start: 1000 * i, end: 1000 * i + (i === 30 ? 70_000 : 500) }));
const parts = ranges.flatMap((range, i) => [Uint8Array.of(i), range]);

async function readAll(budget: ByteBudget, damagedAt?: number) {
  let [count, countMax] = [0, 0];
  const source: PartSource = {
    size: content.length,
    async read({ start, end }) {
      countMax = Math.max(countMax, ++count);
      await Promise.resolve();
      count--;
      if (start === damagedAt) throw new CairnError('corrupt', 'damaged');
      return content.subarray(start, end);
    },
    async *pieces({ start, end }) {
      yield content.subarray(start, end);
    },
  };
  const pieces: Buffer[] = [];
  for await (const piece of readParts(source, parts, budget)) pieces.push(Buffer.from(piece));
  return { body: Buffer.concat(pieces), countMax };
}

it.each([
  { bytesMax: 2 ** 26, want: fileLimits.rangeReadsConcurrencyMax },
  { bytesMax: 0, want: 1 },
])('reads $want ranges at once with a budget of $bytesMax, and keeps their order', async ({ bytesMax, want }) => {
  const budget = new ByteBudget(bytesMax);
  const { body, countMax } = await readAll(budget);
  const bytes = parts.map((part) => (part instanceof Uint8Array ? part : content.subarray(part.start, part.end)));
  expect([body.equals(Buffer.concat(bytes)), countMax, budget.takenBytes]).toEqual([true, want, 0]);
});

it('returns its memory if a read fails', async () => {
  const budget = new ByteBudget(2 ** 26);
  await expect(readAll(budget, 20_000)).rejects.toMatchObject({ code: 'corrupt' });
  expect(budget.takenBytes).toBe(0);
});
