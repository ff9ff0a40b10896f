import { getEventListeners } from 'node:events';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Clock, formatHttpDate, formatTime, sleep, systemClock } from '../../src/base/clock.js';

describe('systemClock', () => {
  it('returns the wall-clock time', () => {
    const times = [Date.now(), systemClock.now(), Date.now()];
    expect(times).toEqual(times.toSorted((a, b) => a - b));
  });

  it('is monotonic', () => {
    let last = systemClock.monotonic();
    for (let i = 0; i < 10_000; i++) {
      const now = systemClock.monotonic();
      expect(now).toBeGreaterThanOrEqual(last);
      last = now;
    }
  });

  it('fires each timer once, in order and never early', async () => {
    const calls: string[] = [];
    const start = systemClock.monotonic();
    await new Promise<void>((resolve) => {
      systemClock.after(10, () => calls.push('early'));
      systemClock.after(40, () => {
        calls.push('late');
        resolve();
      });
      // Timers do not keep the process alive, so something else has to.
      setTimeout(() => {}, 200);
    });
    expect(calls).toEqual(['early', 'late']);
    // Node rounds timers to whole milliseconds.
    expect(systemClock.monotonic() - start).toBeGreaterThanOrEqual(38);
  });

  it('does not call back when canceled', async () => {
    let called = 0;
    const cancel = systemClock.after(10, () => called++);
    cancel();
    cancel();
    await new Promise((resolve) => setTimeout(resolve, 40));
    expect(called).toBe(0);
  });

  it('sets no negative timer, for which Node prints a warning', () => {
    const set = vi.spyOn(globalThis, 'setTimeout');
    onTestFinished(() => set.mockRestore());
    systemClock.after(-5, () => {})();
    expect(set).toHaveBeenLastCalledWith(expect.any(Function), 0);
  });

  it('does not keep the process alive', () => {
    const before = process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
    const cancel = systemClock.after(60_000, () => {});
    expect(process.getActiveResourcesInfo().filter((name) => name === 'Timeout')).toHaveLength(before);
    cancel();
  });
});

describe('formatTime', () => {
  it.each([
    { milliseconds: 0, text: '1970-01-01T00:00:00Z' },
    { milliseconds: -1, text: '1969-12-31T23:59:59Z' },
    { milliseconds: 1_767_607_200_999, text: '2026-01-05T10:00:00Z' },
    { milliseconds: 1_767_607_201_000, text: '2026-01-05T10:00:01Z' },
  ])('$text', ({ milliseconds, text }) => {
    expect(formatTime(milliseconds)).toBe(text);
  });
});

describe('sleep', () => {
  it('uses the given clock', async () => {
    const asked: number[] = [];
    let wake = () => {};
    const clock: Clock = {
      now: () => 0,
      monotonic: () => 0,
      after(milliseconds, callback) {
        asked.push(milliseconds);
        wake = callback;
        return () => {};
      },
    };
    let awake = false;
    const sleeping = sleep(clock, 1e9).then(() => {
      awake = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(awake).toBe(false);
    wake();
    await sleeping;
    expect(asked).toEqual([1e9]);
  });

  it.each(['before', 'later'])('ends when its signal aborts (%s), and cleans up', async (when) => {
    let timers = 0;
    const clock = {
      after() {
        timers++;
        return () => void timers--;
      },
    };
    const stopping = new AbortController();
    if (when === 'before') stopping.abort();
    const sleeping = sleep(clock, 1e9, stopping.signal);
    stopping.abort();
    await sleeping;
    expect(timers).toBe(0);
    expect(getEventListeners(stopping.signal, 'abort')).toEqual([]);
  });
});

it('formats the HTTP date of each second, also after the clock has jumped back', () => {
  const dates = [0, 999, 1000, 0].map((milliseconds) => formatHttpDate(Date.UTC(2026, 0, 5, 10) + milliseconds));
  expect(dates).toEqual([0, 0, 1, 0].map((second) => `Mon, 05 Jan 2026 10:00:0${second} GMT`));
});

it('formats the times around a midnight as `Date` does', () => {
  const times = Array.from({ length: 2000 }, (_, at) => Date.UTC(2026, 0, 5) + (at - 1000) * 97_001);
  expect(times.map(formatTime)).toEqual(times.map((time) => `${new Date(time).toISOString().slice(0, 19)}Z`));
});
