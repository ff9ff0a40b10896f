import { describe, expect, it } from 'vitest';
import { concatBytes } from '../../src/base/bytes.js';
import { itRandom } from '../support/simulation/it-random.js';
import { randomSplit } from '../support/simulation/random.js';

describe('concatBytes', () => {
  it('returns an empty array for no pieces', () => {
    expect(concatBytes([])).toEqual(new Uint8Array(0));
  });
  it('returns a single piece without copying', () => {
    const piece = new Uint8Array(5);
    expect(concatBytes([piece])).toBe(piece);
  });
  itRandom('concatenates any split into a new array', 50, (random) => {
    const whole = random.bytes(random.below(2000));
    const pieces = [new Uint8Array(0), ...randomSplit(random, whole, 300), new Uint8Array(0)];
    const joined = concatBytes(pieces);
    expect(joined).toEqual(whole.slice());
    expect(joined.buffer).not.toBe(whole.buffer);
  });
});
