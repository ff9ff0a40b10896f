import { expect, it } from 'vitest';
import { parseFrozenNames, retiredWordFinder } from './retired-words.js';

const find = retiredWordFinder(parseFrozenNames('no-lane # a flag\nmend src/cli/'), 'uint64 steward_turn = 1;');

it.each([
  { name: 'prose', path: 'a.md', text: 'Writes that are under way.', want: ['under way'] },
  { name: 'an identifier', path: 'a.ts', text: 'const isUnderWay = LANE_COUNT;', want: ['under way', 'lane'] },
  { name: 'a path', path: 'src/steward-calls.ts', text: '', want: ['steward'] },
  { name: 'only whole words', path: 'a.ts', text: 'interface Gateway { headroom: number }', want: [] },
  { name: 'no name of a proto field', path: 'a.ts', text: 'request.stewardTurn', want: [] },
  { name: 'no frozen name', path: 'a.ts', text: "option('--no-lane')", want: [] },
  { name: 'a frozen name outside its paths', path: 'src/api/a.ts', text: 'mend()', want: ['mend'] },
  { name: 'no frozen name in its paths', path: 'src/cli/a.ts', text: 'mend()', want: [] },
  { name: 'no frozen name that prose quotes', path: 'a.md', text: 'An alias of `cluster mend`.', want: [] },
  { name: 'other words that prose quotes', path: 'a.md', text: 'See `gather`.', want: ['gather'] },
])('finds $name', ({ path, text, want }) => {
  expect(find(path, text).map(({ word }) => word)).toEqual(want);
});
