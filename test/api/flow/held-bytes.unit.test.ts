import { expect, it } from 'vitest';
import { HeldBytes } from '../../../src/api/flow/held-bytes.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';

it('refunds nothing twice, and charges nothing after release', () => {
  const budget = new ByteBudget(100);
  const held = new HeldBytes(budget);
  held.take(60);
  expect(() => held.take(50)).toThrow(expect.objectContaining({ code: 'overloaded' }));
  held.give(10);
  expect(budget.takenBytes).toBe(50);
  held.release();
  held.give(50);
  held.take(50);
  expect(budget.takenBytes).toBe(0);
  held.take(101);
  held.release();
  expect(budget.takenBytes).toBe(0);
});
