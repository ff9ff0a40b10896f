import { expect, it } from 'vitest';
import { BasePiece } from '../../src/savings/stored-piece.js';

it('is a view of the given bytes, and leaves them as they are', () => {
  const bytes = Uint8Array.of(1, 2, 3, 4).subarray(1, 3);
  const piece = new BasePiece(bytes, 7);
  expect(piece.buffer).toBe(bytes.buffer);
  expect([[...piece], piece.baseStart, 'baseStart' in bytes]).toEqual([[2, 3], 7, false]);
});

it.each(['subarray', 'slice'] as const)('does not pass its origin on to a %s', (method) => {
  const part = new BasePiece(Uint8Array.of(1, 2, 3), 7)[method](1);
  expect(part).toStrictEqual(Uint8Array.of(2, 3));
});
