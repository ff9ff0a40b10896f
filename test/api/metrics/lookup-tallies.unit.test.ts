import { expect, it } from 'vitest';
import { LookupTallies, listedPrefix, lookupsIn } from '../../../src/api/metrics/lookup-tallies.js';

it('never takes a count away from an exported label', () => {
  const tallies = new LookupTallies();
  for (let index = 0; index < 400; index++) tallies.observe(`turbo/pr/${index}`, 'hit');
  expect(tallies.metrics()[0]).toHaveProperty(
    'values',
    expect.arrayContaining([{ labels: { namespace: 'turbo/pr/0', outcome: 'hit' }, value: 1 }]),
  );
});

it('for listings, gives a new namespace the label that has been idle for longest, and loses no count', () => {
  const tallies = new LookupTallies(listedPrefix);
  for (let index = 0; index < 400; index++) {
    tallies.observe('turbo/main', 'hit');
    tallies.observe(`turbo/pr/${index}`, 'hit');
    tallies.observe(`turbo/typo/${index}`, 'never_stored');
  }
  tallies.observe('turbo/new', 'hit');
  tallies.observe('turbo/missing', 'quota');
  const lookups = lookupsIn(tallies.metrics());
  expect(lookups.size).toBe(256 + 64 + 1);
  expect(['main', 'new', 'pr/0'].map((name) => lookups.get(`turbo/${name}`)?.hits)).toEqual([400, 1, undefined]);
  expect(lookups.get('turbo/missing')?.missCauses.quota).toBe(1);
  expect([...lookups.values()].reduce((sum, { hits, misses }) => sum + hits + misses, 0)).toBe(1202);
});
