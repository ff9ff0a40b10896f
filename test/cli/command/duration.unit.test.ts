import { expect, it } from 'vitest';
import { durationParser, parseDuration, parseDurationOrZero } from '../../../src/cli/command/duration.js';

const parsers = [parseDuration, parseDurationOrZero, durationParser({ unit: 'ms', min: 0, max: 5000 })];

it.each([
  { text: '0', want: [undefined, 0, 0] },
  { text: '0d', want: [undefined, 0, 0] },
  { text: '500ms', want: [undefined, undefined, 500] },
  { text: '5s', want: [5, 5, 5000] },
  { text: '5001ms', want: [undefined, undefined, undefined] },
  { text: '90d', want: [7_776_000, 7_776_000, undefined] },
  ...['', '5', '-1s', '1.5h', '1w'].map((text) => ({ text, want: [undefined, undefined, undefined] })),
])('reads "$text" in each range', ({ text, want }) => {
  for (const [index, parse] of parsers.entries()) {
    if (want[index] === undefined) expect(() => parse(text)).toThrow('expected a duration');
    else expect(parse(text)).toBe(want[index]);
  }
});
