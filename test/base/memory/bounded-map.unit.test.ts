import { expect, it } from 'vitest';
import { boundedMap } from '../../../src/base/memory/bounded-map.js';

it('evicts the least recently used entry, and counts only get and set as uses', () => {
  const map = boundedMap<string, true>(4);
  for (const key of 'abcd') map.set(key, true);
  map.get('a');
  map.set('b', true);
  map.peek('c');
  map.has('c');
  map.set('e', true);
  expect(Array.from(map.entries(), ([key]) => key).join('')).toBe('ebad');
});

it('bounds the total size, and evicts nothing for a value that cannot fit', () => {
  const map = boundedMap<number, number>(10, (size) => size);
  for (const size of [2, 3, 4, 6, 11]) map.set(size, size);
  expect(Array.from(map.entries(), ([key]) => key)).toEqual([6, 4]);
});
