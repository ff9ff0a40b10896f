import { expect, it } from 'vitest';
import { transferLimits } from '../../../src/base/limits/transfer.js';
import { listChunks } from '../../../src/format/delta/chunk-list.js';
import { planDelta } from '../../../src/format/delta/plan-delta.js';
import { randomEdit, spliced } from '../../support/content/edits.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const listOf = (bytes: Uint8Array) => listChunks([bytes], { averageBytes: transferLimits.deltaChunkBytesMin });
const plan = async (base: Uint8Array, target: Uint8Array) => planDelta(await listOf(base), await listOf(target));

itRandom('rebuilds the target within the limits of the server, and sends no chunk of the base', 40, async (random) => {
  const base = randomEdit(random, random.bytes(random.pick([0, 3000, 200_000, 1_500_000])));
  let target = base;
  for (let edits = random.below(6); edits > 0; edits--) target = randomEdit(random, target);
  const [baseList, targetList] = [await listOf(base), await listOf(target)];
  const { steps, copiedBytes } = planDelta(baseList, targetList);

  const pieces = steps.map(({ start, length, baseStart }) =>
    baseStart === undefined ? target.subarray(start, start + length) : base.subarray(baseStart, baseStart + length),
  );
  expect(Buffer.concat(pieces)).toEqual(target);
  for (const [i, { chunk, length, baseStart }] of steps.entries()) {
    expect(targetList.matches(chunk, pieces[i]!)).toBe(true);
    expect(length).toBeLessThanOrEqual(transferLimits.deltaStepBytesMax);
    if (baseStart !== undefined && i < steps.length - 1)
      expect(length).toBeGreaterThanOrEqual(transferLimits.deltaCopyBytesMin);
  }
  const copies = steps.filter(({ baseStart }) => baseStart !== undefined);
  expect(copies.reduce((sum, { length }) => sum + length, 0)).toBe(copiedBytes);

  let sharedBytes = 0;
  for (let chunk = 0; chunk < targetList.count; chunk++) {
    const isShared = Array.from({ length: baseList.count }).some((_, i) => baseList.isSameChunk(i, targetList, chunk));
    if (isShared) sharedBytes += targetList.lengthOf(chunk);
  }
  const copiedBytesMax = transferLimits.deltaCopyFactorMax * base.length;
  if (sharedBytes <= copiedBytesMax) expect(copiedBytes).toBe(sharedBytes);
  else expect(copiedBytes).toBeLessThanOrEqual(copiedBytesMax);
});

it.each([
  { name: 'an insertion', removed: 0 },
  { name: 'an overwrite', removed: 6 },
  { name: 'a deletion', removed: 50_000 },
])('sends only a few chunks after $name', async ({ removed }) => {
  const base = seededRandom(1).bytes(3_000_000);
  const target = spliced(base, 1_234_567, 'edited', removed);
  const { steps, copiedBytes } = await plan(base, target);
  expect(target.length - copiedBytes).toBeLessThan(64 * 1024);
  expect(steps.length).toBeLessThan(7);
});

it('copies a run of identical chunks in long steps', async () => {
  const zeros = new Uint8Array(4 * transferLimits.deltaStepBytesMax);
  const { steps } = await plan(zeros, zeros);
  expect(steps.map(({ baseStart }) => baseStart)).toEqual(
    [0, 1, 2, 3].map((i) => i * transferLimits.deltaStepBytesMax),
  );
});

it('stops copying at the limit, if the target repeats a small base', async () => {
  const base = new Uint8Array(2 ** 17);
  expect((await plan(base, new Uint8Array(2 ** 21))).copiedBytes).toBe(transferLimits.deltaCopyFactorMax * base.length);
});
