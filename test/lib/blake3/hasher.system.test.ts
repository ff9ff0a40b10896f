// The memory of many hashers.

import { describe, expect, it } from 'vitest';
import { browserEngine } from '../../../src/lib/blake3/browser-engine.js';
import type { HashEngine, Hasher } from '../../../src/lib/blake3/hash-engine.js';
import { nativeEngine } from '../../../src/lib/blake3/native-engine.js';
import { wasmEngine } from '../../../src/lib/blake3/wasm-engine.js';
import { collectGarbage } from '../../support/runner/collect-garbage.js';
import { describeWith } from '../../support/runner/shared.js';
import { seededRandom } from '../../support/simulation/random.js';

function hasherSuite(engine: HashEngine): void {
  it('frees what an ended hasher held', async () => {
    // A state is about 2 KB: without freeing, these would need more than 200 MB.
    const piece = seededRandom(1).bytes(64);
    const spin = async (count: number, end: (hasher: Hasher) => void) => {
      for (let i = 0; i < count; i++) {
        const hasher = engine.createHasher();
        hasher.update(piece);
        end(hasher);
        // The garbage collector frees native states.
        if (i % 10_000 === 0) await collectGarbage();
      }
    };
    await spin(2000, (hasher) => hasher.discard());
    const before = process.memoryUsage.rss();
    await spin(70_000, (hasher) => hasher.discard());
    await spin(30_000, (hasher) => void hasher.digest());
    expect(process.memoryUsage.rss() - before).toBeLessThan(120 * 1024 * 1024);
  });
}

describe('wasm', () => hasherSuite(wasmEngine));
describe('wasm for browsers', () => hasherSuite(browserEngine));
describeWith('native', '@napi-rs/blake-hash', nativeEngine, hasherSuite);
