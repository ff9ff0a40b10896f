// Compares hashes of nodes with known hashes of whole blobs, and with the plain implementation.

import { describe, expect, it } from 'vitest';
import { hashHex, toHash } from '../../../../src/base/digest.js';
import { SubtreeHasher, subtreeBytesMax } from '../../../../src/lib/blake3/slice/subtree-hasher.js';
import { knownInput, knownVectors } from '../known-vectors.js';
import { plainSubtreeHash } from './plain-tree.js';

const hasher = await SubtreeHasher.load();

describe('a whole blob', () => {
  it.each(knownVectors.filter(({ length }) => length <= subtreeBytesMax))('of $length bytes', ({ length, hash }) => {
    expect(hashHex(toHash(hasher.hash(knownInput(length), 0, true)))).toBe(hash);
  });
});

it('hashes a subtree at any offset', () => {
  for (const start of [0, 1024, 16_384, 2 ** 40 - 16_384]) {
    for (const length of [1, 64, 65, 1023, 1024, 1025, 3000, 5120, 7169, 15_360, 16_000, 16_384]) {
      const bytes = knownInput(length);
      expect(hasher.hash(bytes, start, false)).toEqual(plainSubtreeHash(bytes, start, false));
    }
  }
});

it('hashes root and inner parents', () => {
  const bytes = knownInput(2048);
  const [left, right] = [bytes.subarray(0, 1024), bytes.subarray(1024)];
  const pair = Buffer.concat([hasher.hash(left, 0, false), hasher.hash(right, 1024, false)]);
  expect(hasher.hashParent(pair, true)).toEqual(hasher.hash(bytes, 0, true));
  expect(hasher.hashParent(pair, false)).toEqual(hasher.hash(bytes, 0, false));
});
