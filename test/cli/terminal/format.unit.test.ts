import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { formatPath } from '../../../src/cli/terminal/format.js';
import { Output } from '../../../src/cli/terminal/output.js';

it.each([
  { path: 'a\u009b31m', want: '"a\\u009b31m"' },
  { path: 'photo\u202egpj.exe', want: '"photo\\u202egpj.exe"' },
  { path: 'a\u007f\u2028\u2066', want: '"a\\u007f\\u2028\\u2066"' },
  { path: 'a\u001b\n', want: '"a\\u001b\\n"' },
])('prints $want as a JSON string without control characters', ({ path, want }) => {
  expect(formatPath(path)).toBe(want);
  expect(JSON.parse(want)).toBe(path);
});

it('prints other names as they are', () => {
  expect(formatPath('données/文 "件"')).toBe('données/文 "件"');
});

it.each([
  { isTTY: true, want: 'a\t\\u009b\\u202e\\u001b\n' },
  { isTTY: false, want: 'a\t\u009b\u202e\u001b\n' },
])('escapes control characters in any line only on a terminal: $isTTY', async ({ isTTY, want }) => {
  const stream = Object.assign(new PassThrough(), { isTTY });
  const output = new Output(stream, () => {});
  output.line('a\t\u009b\u202e\u001b');
  await output.flush();
  expect(String(stream.read())).toBe(want);
});
