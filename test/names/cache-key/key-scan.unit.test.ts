import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { toHash } from '../../../src/base/digest.js';
import { backgroundSliceMilliseconds } from '../../../src/base/tasks/task.js';
import { KeyScan } from '../../../src/names/cache-key/key-scan.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const pagesCount = 3;

function open(pageMilliseconds = 0) {
  const clock = new ManualClock();
  const tasks = tasksOn(clock);
  const listed = { count: 0 };
  const scan = new KeyScan({
    name: 'scan',
    clock,
    tasks,
    async list(after) {
      const page = (after?.[0] ?? 0) + 1;
      if (page > pagesCount) return [];
      listed.count++;
      clock.advance(pageMilliseconds);
      return [{ key: toHash(new Uint8Array(32).fill(page)), bytes: undefined }];
    },
  });
  /** Adds a reader that is due after `delay`, and a second after each pass. */
  const addReader = (delay: number, { isBroken = false, isUrgent = false } = {}) => {
    const state = { dueAt: clock.monotonic() + delay, pages: 0, isBroken };
    scan.add({
      ...(isUrgent && { isUrgent }),
      dueAt: () => state.dueAt,
      read(forEachPage) {
        state.dueAt = clock.monotonic() + 1000;
        return forEachPage(async () => {
          if (state.isBroken) throw new Error('broken');
          state.pages++;
        });
      },
    });
    return state;
  };
  const pass = async (milliseconds: number) => {
    await nextTurn();
    clock.advance(milliseconds);
    await nextTurn();
    return tasks.list()[0]!.state;
  };
  return { listed, addReader, pass };
}

it('lists the records once for all due readers, and reports a failed one until it succeeds', async () => {
  const { listed, addReader, pass } = open();
  const readers = [addReader(10, { isBroken: true }), addReader(10), addReader(10), addReader(20)];
  expect(await pass(10)).toBe('retrying');
  expect(readers.map(({ pages }) => pages)).toEqual([0, pagesCount, pagesCount, 0]);
  expect(listed.count).toBe(pagesCount);
  expect(await pass(10)).toBe('retrying');
  expect(readers[3]!.pages).toBe(pagesCount);
  readers[0]!.isBroken = false;
  expect(await pass(1000)).toBe('idle');
});

it.each([false, true])('rests between pages, less while an urgent reader waits (%s)', async (isUrgent) => {
  const { listed, addReader, pass } = open(backgroundSliceMilliseconds);
  addReader(0);
  addReader(0, { isUrgent });
  await pass(backgroundSliceMilliseconds);
  expect(listed.count).toBe(isUrgent ? 2 : 1);
});
