import { describe, expect, it, onTestFinished } from 'vitest';
import { storeLimits } from '../../../src/base/limits/store.js';
import { BufferPair } from '../../../src/base/node/buffer-pair.js';
import { BufferScope } from '../../../src/base/node/buffer-scope.js';

const block = storeLimits.blockBytes;
const size = 100 * block + 7;

function newPair(): BufferPair {
  const scope = new BufferScope();
  onTestFinished(() => scope.end(true));
  return new BufferPair(scope);
}

describe('BufferPair', () => {
  it('alternates between its buffers once both are large enough', () => {
    const pair = newPair();
    const first = pair.scratchFor({ start: 0, end: 4 * block }, size);
    const second = pair.scratchFor({ start: 0, end: 8 * block }, size);
    expect(second).not.toBe(first);
    const third = pair.scratchFor({ start: 0, end: 8 * block }, size);
    expect([first, second].includes(third)).toBe(false);
    expect(pair.scratchFor({ start: 0, end: 2 * block }, size)).toBe(second);
    expect(pair.scratchFor({ start: 0, end: 8 * block }, size)).toBe(third);
    pair.forget();
    expect([second, third]).not.toContain(pair.scratchFor({ start: 0, end: 8 * block }, size));
  });

  it.each([
    { start: 0, end: 2 * block, bytes: 2 * block },
    { start: 1, end: 2 * block, bytes: 2 * block },
    { start: block, end: 2 * block + 1, bytes: 2 * block },
    { start: block - 1, end: 2 * block + 1, bytes: 3 * block },
    { start: 98 * block, end: size, bytes: 2 * block + 7 },
  ])('covers all blocks of $start to $end', ({ start, end, bytes }) => {
    expect(newPair().scratchFor({ start, end }, size)?.length).toBe(bytes);
  });
});
