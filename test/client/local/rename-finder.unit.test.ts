import { expect, it } from 'vitest';
import { toDigest } from '../../../src/base/digest.js';
import { RenameFinder } from '../../../src/client/local/rename-finder.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';

const file = (path: string, size: number, content = path) => ({
  path,
  digest: toDigest(hashBytes(Buffer.from(content)), size),
});
const finder = new RenameFinder([
  file('old/app.js', 1500),
  file('a-1.jar', 1200),
  file('b-1.jar', 900),
  file('x', 1000),
]);

it.each([
  { name: 'equal content', added: file('new/app.js', 1000, 'x'), want: 'x' },
  { name: 'the same name', added: file('new/app.js', 1000), want: 'old/app.js' },
  { name: 'the same extension and the closest size', added: file('b-2.jar', 1000), want: 'b-1.jar' },
  { name: 'the closest size', added: file('y.bin', 1010), want: 'x' },
  { name: 'nothing of a very different size', added: file('new/app.js', 3000), want: undefined },
])('finds $name', ({ added, want }) => {
  expect(finder.find(added)?.path).toBe(want);
});
