import { expect, it } from 'vitest';
import { guessSeparator, tableRows } from '../../../src/web/content/table-rows.js';

it.each([
  { text: 'a,b\r\n1,\n\n,', want: ['a|b', '1|', '', '|'] },
  { text: '"a,,b";c\n1,5;"say ""x""\nagain"\n', want: ['a,,b|c', '1,5|say "x"\nagain'] },
  { text: 'a\t5" disk\t"b"c\t"open', want: ['a|5" disk|"b"c|"open'] },
  { text: 'a,b\n1,2', isCut: true, want: ['a|b'] },
  { text: 'a,b\n1,"two\nli', isCut: true, want: ['a|b'] },
])('splits $text', ({ text, isCut = false, want }) => {
  expect([...tableRows(text, guessSeparator(text), isCut)].map((row) => row.join('|'))).toEqual(want);
});
