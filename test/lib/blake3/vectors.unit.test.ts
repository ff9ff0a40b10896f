// All engines against Cairn's own test vectors, in one call and in pieces.

import { describe, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { browserEngine } from '../../../src/lib/blake3/browser-engine.js';
import { createHasher, digestBlob, hashBytes, hashEngine } from '../../../src/lib/blake3/hasher.js';
import { nativeEngine } from '../../../src/lib/blake3/native-engine.js';
import { wasmEngine } from '../../../src/lib/blake3/wasm-engine.js';
import { describeWith } from '../../support/runner/shared.js';
import { knownInput, knownVectors } from './known-vectors.js';
import { type Vector, vectorSuite } from './vector-suite.js';

const ours: Vector[] = knownVectors.map(({ length, hash }) => ({ input: knownInput(length), hash }));

describe("Cairn's own test vectors", () => {
  it('cover every edge and are all different', () => {
    expect(ours.length).toBeGreaterThan(36);
    expect(new Set(ours.map(({ hash }) => hash)).size).toBe(ours.length);
  });
  describe('wasm', () => vectorSuite(wasmEngine, ours));
  describe('wasm for browsers', () => vectorSuite(browserEngine, ours));
  describeWith('native', '@napi-rs/blake-hash', nativeEngine, (engine) => vectorSuite(engine, ours));
  describe('chosen engine', () => {
    it.each(ours)('hashes $input.length bytes', ({ input, hash }) => {
      expect(hashHex(hashBytes(input))).toBe(hash);
      expect(hashHex(digestBlob(input).hash)).toBe(hash);
      expect(digestBlob(input).size).toBe(input.length);
      const hasher = createHasher();
      hasher.update(input);
      expect(hashHex(hasher.digest().hash)).toBe(hash);
    });
    it('is the native one where it loads', () => {
      expect(hashEngine).toBe(nativeEngine ?? wasmEngine);
    });
  });
});
