import { expect, it } from 'vitest';
import { budgetWaitMillisecondsMax, HeldBytes } from '../../../src/api/flow/held-bytes.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { mib } from '../../../src/base/units.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

it('refunds nothing twice, and charges nothing after release', () => {
  const budget = new ByteBudget(100);
  const held = new HeldBytes(budget, new ManualClock());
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

function budgetWith(takenBytes: number) {
  const [budget, clock] = [new ByteBudget(800), new ManualClock()];
  budget.take(takenBytes);
  return { budget, clock, request: (isFromNode = false) => new HeldBytes(budget, clock, isFromNode) };
}

it('charges the rest of a body in advance only if memory is scarce', () => {
  const held = budgetWith(190).request();
  expect([held.reserve('body', 10, 90), held.reserve('body', 10, 80)]).toEqual([10, 90]);
});

it('does not wait for more memory than the budget has', () => {
  const held = budgetWith(0).request();
  held.take(700);
  expect(held.reserve('body', 10, 1000)).toBe(100);
});

it('leaves memory for the later stages, and for other nodes', () => {
  const { request } = budgetWith(500);
  expect(request().reserve('body', 1)).toBeInstanceOf(Promise);
  expect(request().reserve('processing', 200)).toBe(200);
  expect(request().reserve('processing', 1)).toBeInstanceOf(Promise);
  expect(request(true).reserve('body', 100)).toBe(100);
});

it('takes what is left after the longest wait, and does not wait again', async () => {
  const { clock, request } = budgetWith(700);
  const held = request();
  const waiting = held.reserve('body', 60, 60);
  clock.advance(budgetWaitMillisecondsMax);
  expect(await waiting).toBe(60);
  expect(() => held.reserve('body', 60)).toThrow(expect.objectContaining({ code: 'overloaded' }));
});

it.each(['cancel', 'release'] as const)('ends a wait at %s, and charges nothing', async (end) => {
  const { budget, clock, request } = budgetWith(800);
  const held = request();
  const waiting = held.reserve('body', 10);
  held[end]();
  budget.give(800);
  clock.advance(1000);
  await expect(waiting).rejects.toMatchObject({ code: 'canceled' });
  expect([budget.takenBytes, budget.waitersCount]).toEqual([0, 0]);
});

it('limits the number of waiting requests', () => {
  const { request } = budgetWith(800);
  const flood = () => Array.from({ length: 2000 }, () => request().reserve('body', 1));
  expect(flood).toThrow(expect.objectContaining({ code: 'overloaded' }));
});

it.each([64, 96, 128, 256])('passes large WebSocket messages to their handlers in a budget of %i MiB', async (size) => {
  const [budget, clock] = [new ByteBudget(size * mib), new ManualClock()];
  const receive = async (stage: 'frames' | 'body') => {
    const held = new HeldBytes(budget, clock);
    for (let rest = 16 * mib; rest > 0;) rest -= await held.reserve(stage, mib, rest - mib);
    return held;
  };
  let doneCount = 0;
  const messages = Array.from({ length: 8 }, async () => {
    for (const held of [await receive('frames'), await receive('body')]) held.release();
    doneCount++;
  });
  for (let polls = 0; polls < 20; polls++) {
    clock.advance(100);
    await settle();
  }
  expect(doneCount).toBe(messages.length);
});
