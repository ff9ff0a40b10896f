import { expect, it } from 'vitest';
import { cachedLookup, cachedLookupMilliseconds } from '../../../src/server/threads/cached-lookup.js';
import { HeldClock } from '../../support/access/accounts.js';

/** Each lookup returns the number of lookups so far. */
function counting(validFor = Number.POSITIVE_INFINITY) {
  const [generation, clock] = [new Int32Array(1), new HeldClock()];
  let count = 0;
  const lookUp = cachedLookup(
    { generationOf: () => generation[0]!, clock },
    async () => ++count,
    () => clock.now() + validFor,
  );
  return { generation, clock, lookUp };
}

it('does not keep the result of a lookup that overlaps a change', async () => {
  const { generation, lookUp } = counting();
  const overlapping = lookUp('a');
  generation[0]!++;
  expect([await overlapping, await lookUp('a'), await lookUp('a'), await lookUp('b')]).toEqual([1, 2, 2, 3]);
});

it.each([1000, Number.POSITIVE_INFINITY])('expires a result that is valid for %d ms', async (validFor) => {
  const { clock, lookUp } = counting(validFor);
  await lookUp('a');
  clock.pass(Math.min(validFor, cachedLookupMilliseconds) - 1);
  expect(await lookUp('a')).toBe(1);
  clock.pass(1);
  expect(await lookUp('a')).toBe(2);
});

it('keeps no error and no absent result', async () => {
  const results = [() => Promise.reject(new Error('failed')), async () => undefined, async () => 'found'];
  const deps = { generationOf: () => 0, clock: new HeldClock() };
  const lookUp = cachedLookup<string | undefined>(deps, () => results.shift()!());
  await expect(lookUp('a')).rejects.toThrow();
  expect([await lookUp('a'), await lookUp('a'), await lookUp('a')]).toEqual([undefined, 'found', 'found']);
});
