import { expect, it } from 'vitest';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { allParentsBytes } from '../../../../src/lib/blake3/slice/compute-parents.js';
import { groupBytes } from '../../../../src/lib/blake3/slice/slice-walk.js';
import { parentBytes, SubtreeHasher } from '../../../../src/lib/blake3/slice/subtree-hasher.js';
import { TreeHasher } from '../../../../src/lib/blake3/slice/tree-hasher.js';
import { parentsOf } from '../../../support/content/slices.js';
import { seededRandom } from '../../../support/simulation/random.js';

const aroundGroups = (...counts: number[]) =>
  counts.flatMap((count) => [-1, 0, 1].map((by) => count * groupBytes + by));

it.each([0, 1, ...aroundGroups(1, 2, 128, 129)])('hashes %i bytes in pieces at the group boundaries', async (size) => {
  const blob = seededRandom(size).bytes(size);
  const wanted = await parentsOf(blob);
  for (const pieceBytes of [Math.ceil(size / 40_000), ...aroundGroups(1, 2), size]) {
    const all = Buffer.alloc(allParentsBytes(size));
    const hasher = new TreeHasher(await SubtreeHasher.load(), size, (parents, index) =>
      all.set(parents, index * parentBytes),
    );
    for (let at = 0; at < size; at += pieceBytes) hasher.update(blob.subarray(at, at + pieceBytes));
    expect(hasher.digest()).toEqual(digestBlob(blob));
    expect(all.equals(wanted)).toBe(true);
  }
});
