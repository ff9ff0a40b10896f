// Compares `HashGroups` with a model built from sets.

import { expect } from 'vitest';
import { hashKey, toHash } from '../../../src/base/digest.js';
import { readFrames, writeFrames } from '../../../src/lib/log/frame-file.js';
import { HashGroups } from '../../../src/store/gc/hash-groups.js';
import { emptyDisk } from '../../fault/machine.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('returns exactly the groups that have a hash and are in use', 4, (random) => {
  const ended = new Set<number>();
  const isInUse = (group: number) => !ended.has(group);
  const table = new HashGroups({ keptWords: random.pick([2, 4]), isInUse });
  // The hashes share a shard, and mostly a slot.
  const hashes = Array.from({ length: 100 }, () => toHash(random.bytes(32).fill(7, 0, random.pick([1, 4, 7]))));
  const wanted = new Map(hashes.map((hash) => [hashKey(hash), new Set<number>()]));
  for (let step = 0; step < 2000; step++) {
    const hash = random.pick(hashes);
    const groups = wanted.get(hashKey(hash))!;
    const group = random.between(1, 40) + 40 * Math.floor(step / 500);
    if (random.chance(0.01)) ended.add(group);
    if (random.chance(0.5)) {
      expect(table.groupsOf(hash).sort()).toEqual([...groups].filter(isInUse).sort());
    } else if (isInUse(group)) {
      expect(table.add(hash, group)).toBe(!groups.has(group));
      groups.add(group);
    }
  }
});

itRandom('adds a hash that very many groups share without visiting them all', 1, (random) => {
  let visitsCount = 0;
  const table = new HashGroups({ keptWords: 2, isInUse: (group) => ++visitsCount > 0 && group !== 3 });
  const hash = toHash(random.bytes(32));
  const groups = Array.from({ length: 5000 }, (_, index) => index + 1);
  expect(groups.every((group) => table.add(hash, group))).toBe(true);
  expect(visitsCount).toBeLessThan(100 * groups.length);
  groups.splice(2, 1);
  expect(groups.some((group) => table.add(hash, group))).toBe(false);
  expect(table.groupsOf(hash).sort((a, b) => a - b)).toEqual(groups);
});

itRandom('keeps a large shard through a file, and as it grows afterwards', 1, async (random) => {
  const { fs } = emptyDisk(1);
  await fs.makeDirectory('/data');
  const options = { keptWords: 2, isInUse: () => true } as const;
  const [saved, loaded] = [new HashGroups(options), new HashGroups(options)];
  const hashes = Array.from({ length: 16_000 }, () => toHash(random.bytes(32).fill(7, 0, 1)));
  for (const hash of hashes.slice(0, 8000)) saved.add(hash, 1);
  await writeFrames(fs, '/data/table', saved.encode());
  await readFrames(fs, '/data/table', (next) => loaded.decode(next));
  for (const hash of hashes.slice(8000)) loaded.add(hash, 1);
  expect(hashes.filter((hash) => loaded.groupsOf(hash).length !== 1)).toEqual([]);
});
