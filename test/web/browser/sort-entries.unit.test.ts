import { expect, it } from 'vitest';
import { matcherOf, sortByColumn, sortByName } from '../../../src/web/browser/sort-entries.js';

const entries = [
  { kind: 'file', name: 'IMG_10', size: 1 },
  { kind: 'file', name: 'IMG_2', size: 1 },
  { kind: 'folder', name: 'Zoo' },
  { kind: 'file', name: 'apple', size: 5 },
  { kind: 'folder', name: 'école' },
];

it.each([
  ['name', false, 'école Zoo apple IMG_2 IMG_10'],
  ['name', true, 'Zoo école IMG_10 IMG_2 apple'],
  ['size', false, 'école Zoo IMG_2 IMG_10 apple'],
  ['size', true, 'école Zoo apple IMG_2 IMG_10'],
] as const)('sorts by %s, descending: %s', (by, isDescending, want) => {
  const sorted = sortByColumn(sortByName(entries, 'en'), { by, isDescending });
  expect(sorted.map(({ name }) => name).join(' ')).toBe(want);
});

it.each([
  ['SUMÉ', true],
  ['pdf resume', true],
  ['(1', true],
  ['resume doc', false],
  ['r.s', false],
])('searches for %s: %s', (query, want) => {
  expect(matcherOf(query)({ name: 'Résumé (1).pdf'.normalize('NFD') })).toBe(want);
});
