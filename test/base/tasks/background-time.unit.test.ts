import { expect, it } from 'vitest';
import { taskLimits } from '../../../src/base/limits/task.js';
import { BackgroundTime, backgroundRestMillisecondsMax } from '../../../src/base/tasks/background-time.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const { backgroundTimeDivisor: parts } = taskLimits;

it('gives concurrent tasks together as much time as one', () => {
  const clock = new ManualClock();
  const background = new BackgroundTime(clock);
  const start = clock.monotonic();
  const resumes = [start, start, start];
  let worked = 0;
  while (clock.monotonic() < start + 100_000) {
    const next = resumes.indexOf(Math.min(...resumes));
    clock.advance(Math.max(0, resumes[next]! - clock.monotonic()) + 4);
    worked += 4;
    resumes[next] = clock.monotonic() + background.restAfter(4);
  }
  expect(worked / (clock.monotonic() - start)).toBeCloseTo(1 / parts, 2);
});

it('caps each pause, however long other tasks have worked', () => {
  const background = new BackgroundTime(new ManualClock());
  expect(background.restAfter(100)).toBe((parts - 1) * 100);
  expect(background.restAfter(10, 20)).toBe(20);
});

it('bounds the rest that tasks with short pauses leave to another', () => {
  const background = new BackgroundTime(new ManualClock());
  for (let slice = 0; slice < 1000; slice++) background.restAfter(100, 200);
  expect(background.restAfter(4)).toBe(backgroundRestMillisecondsMax);
});
