import { expect } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { HashNumbers, HashSet } from '../../../src/store/gc/hash-set.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('a hash set contains exactly what was added', 3, (random) => {
  const set = new HashSet();
  const names = new Map<string, Uint8Array>();
  // Some hashes share their first words, and therefore their slot.
  const shared = random.bytes(16);
  for (let i = 0; i < 5000; i++) {
    const hash = random.bytes(32);
    if (random.chance(0.2)) hash.set(shared.subarray(0, random.pick([4, 8, 12])));
    const isNew = random.chance(0.5);
    if (isNew) names.set(Buffer.from(hash).toString('hex'), hash);
    if (isNew) set.add(toHash(hash));
    if (isNew && random.chance(0.1)) set.add(toHash(Uint8Array.from(hash)));
    expect(set.has(toHash(hash))).toBe(isNew);
  }
  expect(set.size).toBe(names.size);
  for (const hash of names.values()) if (!set.has(toHash(hash))) expect.unreachable('a hash is lost');
});

itRandom('a hash maps to the number that was set last', 3, (random) => {
  const numbers = new HashNumbers();
  const hashes = Array.from({ length: 500 }, () => toHash(random.bytes(32)));
  const wanted = new Map<number, number>();
  for (let i = 0; i < 3000; i++) {
    const which = random.below(hashes.length);
    expect(numbers.get(hashes[which]!)).toBe(wanted.get(which));
    const value = random.pick([0, 1, 2 ** 32 - 1, random.below(2 ** 32)]);
    if (random.chance(0.3)) continue;
    numbers.set(hashes[which]!, value);
    wanted.set(which, value);
  }
});
