// Hasher behavior apart from digests: views, reused buffers, interleaving, and discarding.

import { describe, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { browserEngine } from '../../../src/lib/blake3/browser-engine.js';
import type { HashEngine, Hasher } from '../../../src/lib/blake3/hash-engine.js';
import { nativeEngine } from '../../../src/lib/blake3/native-engine.js';
import { wasmEngine } from '../../../src/lib/blake3/wasm-engine.js';
import { describeWith } from '../../support/runner/shared.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';

function hasherSuite(engine: HashEngine): void {
  const random = seededRandom(1);

  it('hashes what a view shows, not the buffer behind it', () => {
    const buffer = random.bytes(5000);
    const view = buffer.subarray(1003, 3210);
    const want = hashHex(engine.hash(view.slice()));
    expect(hashHex(engine.hash(view))).toBe(want);
    expect(hashHex(engine.hash(Buffer.from(buffer.buffer, buffer.byteOffset + 1003, 2207)))).toBe(want);
    const hasher = engine.createHasher();
    hasher.update(view);
    expect(hashHex(hasher.digest().hash)).toBe(want);
  });

  it('does not retain its input', () => {
    const bytes = random.bytes(200_000);
    const scratch = new Uint8Array(70_000);
    const hasher = engine.createHasher();
    for (const piece of randomSplit(random, bytes, scratch.length)) {
      scratch.set(piece);
      hasher.update(scratch.subarray(0, piece.length));
      scratch.fill(0xee);
    }
    expect(hashHex(hasher.digest().hash)).toBe(hashHex(engine.hash(bytes)));
  });

  it('returns each hash in a new buffer', () => {
    const bytes = random.bytes(100);
    const first = engine.hash(bytes);
    const text = hashHex(first);
    engine.hash(random.bytes(100));
    expect(hashHex(first)).toBe(text);
    first.fill(0);
    expect(hashHex(engine.hash(bytes))).toBe(text);
    expect(first.buffer.byteLength).toBe(32);
  });

  it('keeps interleaved hashers independent', () => {
    const inputs = Array.from({ length: 50 }, (_, i) => random.bytes(1000 + 100 * i));
    const hashers = inputs.map(() => engine.createHasher());
    for (let at = 0; at < 6000; at += 500) {
      for (const [i, hasher] of hashers.entries()) hasher.update(inputs[i]!.subarray(at, at + 500));
    }
    for (const [i, hasher] of hashers.entries()) {
      expect(hashHex(hasher.digest().hash)).toBe(hashHex(engine.hash(inputs[i]!)));
    }
  });

  it('discards an unfinished hasher without harm to others', () => {
    const bytes = random.bytes(10_000);
    const kept = engine.createHasher();
    kept.update(bytes);
    const discarded: Hasher[] = [];
    for (let i = 0; i < 100; i++) {
      const hasher = engine.createHasher();
      hasher.update(bytes);
      discarded.push(hasher);
    }
    for (const hasher of discarded) hasher.discard();
    expect(hashHex(kept.digest().hash)).toBe(hashHex(engine.hash(bytes)));
  });
}

describe('wasm', () => hasherSuite(wasmEngine));
describe('wasm for browsers', () => hasherSuite(browserEngine));
describeWith('native', '@napi-rs/blake-hash', nativeEngine, hasherSuite);
