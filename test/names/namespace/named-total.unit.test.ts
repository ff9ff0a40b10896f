import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { NamedTotal, nameCountTimeFractionMax } from '../../../src/names/namespace/named-total.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

it('does not wait for a slow count, and reuses it in proportion to its duration', async () => {
  const [clock, slow] = [new ManualClock(), Promise.withResolvers<void>()];
  const range = vi.fn(() => slow.promise.then(() => ({ items: [], more: false, revision: 1 })));
  const total = new NamedTotal({ kv: { range }, clock, tasks: tasksOn(clock) });
  const reading = total.read();
  await nextTurn();
  clock.advance(1000);
  expect([await reading, await total.read()]).toEqual([undefined, undefined]);
  slow.resolve();
  await nextTurn();
  clock.advance(1000 / nameCountTimeFractionMax - 1001);
  expect([await total.read(), range.mock.calls.length]).toEqual([0, 2]);
  clock.advance(2);
  expect([await total.read(), range.mock.calls.length]).toEqual([0, 4]);
  await total.close();
});
