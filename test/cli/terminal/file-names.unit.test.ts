import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { nameFiles } from '../../../src/cli/terminal/file-names.js';

it.each([
  { paths: ['a/i.txt', './b/j.txt'], keepPaths: false, want: ['i.txt', 'j.txt'] },
  { paths: ['a/i.txt', 'b/i.txt', './b//j.txt'], keepPaths: true, want: ['a/i.txt', 'b/i.txt', 'b/j.txt'] },
  { paths: ['a/i.txt', './a/i.txt', resolve('a/i.txt')], keepPaths: false, want: ['i.txt'] },
])('names $paths as $want', ({ paths, keepPaths, want }) => {
  expect(nameFiles(paths, keepPaths).map(({ name }) => name)).toEqual(want);
});

it('rejects two files with the same name', () => {
  expect(() => nameFiles(['a/i.txt', 'c', 'b/i.txt'], false)).toThrow(/a\/i\.txt and b\/i\.txt .* --keep-paths/);
});
