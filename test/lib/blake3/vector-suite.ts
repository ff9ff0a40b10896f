import { expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import type { HashEngine } from '../../../src/lib/blake3/hash-engine.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';

export interface Vector {
  readonly input: Uint8Array;
  readonly hash: string;
}

export function vectorSuite(engine: HashEngine, vectors: readonly Vector[]): void {
  const random = seededRandom(1);

  it.each(vectors)('hashes $input.length bytes in one call', ({ input, hash }) => {
    expect(hashHex(engine.hash(input))).toBe(hash);
  });

  it.each(vectors)('hashes $input.length bytes in pieces', ({ input, hash }) => {
    for (const pieceBytesMax of [70, 1025, 70_000]) {
      if (input.length / pieceBytesMax > 2000) continue;
      const hasher = engine.createHasher();
      for (const piece of randomSplit(random, input, pieceBytesMax)) hasher.update(piece);
      const digest = hasher.digest();
      expect(hashHex(digest.hash)).toBe(hash);
      expect(digest.size).toBe(input.length);
    }
  });
}
