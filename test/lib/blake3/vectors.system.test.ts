// All engines against the published BLAKE3 vectors.

import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { browserEngine } from '../../../src/lib/blake3/browser-engine.js';
import { nativeEngine } from '../../../src/lib/blake3/native-engine.js';
import { wasmEngine } from '../../../src/lib/blake3/wasm-engine.js';
import { describeShared, describeWith } from '../../support/runner/shared.js';
import { type Vector, vectorSuite } from './vector-suite.js';

/**
 * Each published vector has a length of the sequence 0, 1, …, 250, 0, … and an extended output, cut here to 32 bytes.
 */
function publishedVectors(path: string): Vector[] {
  const file: { cases: { input_len: number; hash: string }[] } = JSON.parse(readFileSync(path, 'utf8'));
  return file.cases.map(({ input_len: length, hash }) => ({
    input: Uint8Array.from({ length }, (_, i) => i % 251),
    hash: hash.slice(0, 64),
  }));
}

describeShared('published vectors', 'vectors/blake3.json', (path) => {
  const vectors = publishedVectors(path);
  it('are all there', () => expect(vectors.length).toBeGreaterThan(30));
  describe('wasm', () => vectorSuite(wasmEngine, vectors));
  describe('wasm for browsers', () => vectorSuite(browserEngine, vectors));
  describeWith('native', '@napi-rs/blake-hash', nativeEngine, (engine) => vectorSuite(engine, vectors));
});
