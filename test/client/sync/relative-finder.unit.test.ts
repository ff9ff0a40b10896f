import { expect, it } from 'vitest';
import { toDigest } from '../../../src/base/digest.js';
import { mib } from '../../../src/base/units.js';
import { RelativeFinder } from '../../../src/client/sync/relative-finder.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';

/** A path, and its MiB if they are not 20. */
function file(text: string) {
  const [path, mebibytes = 20] = text.split(' ');
  return { path: path!, digest: toDigest(hashBytes(Buffer.from(text)), Number(mebibytes) * mib) };
}

it.each([
  {
    name: 'the predecessor in a series, by the value of its number',
    files: ['step-900.pt 21', 'step-2000.pt 21', 'step-80.pt 21', 'other.pt'],
    added: 'step-1000.pt',
    want: ['step-900.pt', 'other.pt'],
  },
  { name: 'the successor of the first', files: ['c-3', 'c-2 21'], added: 'c-1', want: ['c-2', 'c-3'] },
  {
    name: 'the same shard of the previous folder, and no more than two',
    files: ['1/shard-1', '1/shard-2', '2/shard-1', '2/shard-2'],
    added: '3/shard-1',
    want: ['2/shard-1', '2/shard-2'],
  },
  { name: 'a date as the extension', files: ['db.20260101'], added: 'db.20260102', want: ['db.20260101'] },
  {
    name: 'the closest size and the closest name, for a clone',
    files: ['a.img 30', 'base.img', 'c.img 25', 'z.img 22'],
    added: 'clone.img',
    want: ['base.img', 'c.img'],
  },
  { name: 'no other extension or size', files: ['a-1.bin', 'a-1.pt 10', 'a-2.pt 40'], added: 'a-3.pt', want: [] },
  { name: 'nothing for a small file', files: ['a-1.pt 8'], added: 'a-2.pt 7', want: [] },
  { name: 'a later file than the removed one', files: ['d-2', 'd-3'], removed: 'd-1', added: 'd-4', want: ['d-3'] },
  { name: 'no earlier file than the removed one', files: ['d-1', 'e'], removed: 'd-2', added: 'd-3', want: [] },
  { name: 'the series, if another file is removed', files: ['d-1', 'e'], removed: 'x', added: 'd-2', want: ['d-1'] },
])('selects $name', ({ files, added, removed, want }) => {
  const finder = new RelativeFinder('/', files.map(file));
  const candidates = finder.candidates(file(added), removed === undefined ? undefined : file(removed));
  expect(candidates.map(({ path }) => path)).toEqual(want);
});
