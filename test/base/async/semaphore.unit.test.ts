import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Semaphore } from '../../../src/base/async/semaphore.js';

it('limits concurrency and keeps FIFO order, also after failures', async () => {
  const places = new Semaphore(2);
  const begun: (() => void)[] = [];
  const succeeds = () => new Promise<void>((resolve) => begun.push(resolve));
  const fails = () => new Promise<void>((_, reject) => begun.push(() => reject(new Error('expected'))));
  const outcomes = Promise.allSettled([succeeds, fails, succeeds, succeeds].map((work) => places.run(work)));
  const settled = places.settled();
  for (const [ended, want] of [2, 3, 4, 4].entries()) {
    await nextTurn();
    expect(begun.length).toBe(want);
    begun[ended]!();
  }
  await settled;
  expect((await outcomes).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled', 'fulfilled']);
});
