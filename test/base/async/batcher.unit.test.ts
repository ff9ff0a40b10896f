import { expect, it } from 'vitest';
import { Batcher } from '../../../src/base/async/batcher.js';

/** Doubles numbers in batches of at most two, and fails a batch when it reaches a 0. */
function doubler() {
  const batches: number[][] = [];
  const batcher = new Batcher<number, number>({
    select: (queue) => queue.slice(0, 2),
    async run(batch) {
      batches.push(batch.map(({ request }) => request));
      await Promise.resolve();
      for (const { request, resolve } of batch) {
        if (request === 0) throw new Error('zero');
        resolve(2 * request);
      }
    },
  });
  return { batcher, batches };
}

it('coalesces concurrent requests in order, and gives each its own result', async () => {
  const { batcher, batches } = doubler();
  expect(await Promise.all([1, 2, 3].map((number) => batcher.add(number)))).toEqual([2, 4, 6]);
  expect(await batcher.add(4)).toBe(8);
  expect(batches).toEqual([[1, 2], [3], [4]]);
});

it('rejects only the unsettled requests of a failed batch, and runs the next batch', async () => {
  const { batcher } = doubler();
  const outcomes = await Promise.allSettled([1, 0, 3].map((number) => batcher.add(number)));
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
});

it('is idle only after the last batch', async () => {
  const { batcher, batches } = doubler();
  for (const number of [1, 2, 3]) void batcher.add(number);
  await batcher.idle();
  expect(batches).toHaveLength(2);
});
