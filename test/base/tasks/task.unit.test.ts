import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { sleep } from '../../../src/base/clock.js';
import { taskLimits } from '../../../src/base/limits/task.js';
import {
  backgroundPauseMillisecondsMax,
  backgroundShortPauseMillisecondsMax,
  taskFailingMilliseconds as failing,
  backgroundSliceMilliseconds as slice,
  type TaskSpec,
  taskBehindMilliseconds,
} from '../../../src/base/tasks/task.js';
import { TaskRunner } from '../../../src/base/tasks/task-runner.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const { taskRetryMilliseconds: retry, taskStalledMilliseconds: stalled } = taskLimits;
const { backgroundTimeDivisor: divisor } = taskLimits;

function open(spec: Partial<TaskSpec>) {
  const clock = new ManualClock();
  const logged: unknown[] = [];
  const tasks = tasksOn(clock, (error) => logged.push(error));
  const task = tasks.add({ name: 'task', run() {}, ...spec }).start();
  const pass = async (milliseconds: number, step = milliseconds) => {
    for (let left = milliseconds; left > 0; left -= step) {
      clock.advance(step);
      await nextTurn();
    }
    return task.status();
  };
  return { clock, tasks, task, logged, pass };
}

it('runs after its interval or the earliest wake, until it is closed', async () => {
  const { clock, tasks, task, pass } = open({ intervalMilliseconds: 100 });
  expect(await pass(99)).toMatchObject({ runsCount: 0, lastRun: undefined });
  expect(await pass(1)).toMatchObject({ runsCount: 1, lastRun: { endedAt: clock.now() } });
  for (const delay of [50, 10, 30]) task.wake(delay);
  expect((await pass(10)).runsCount).toBe(2);
  expect((await pass(99)).runsCount).toBe(2);
  await task.close();
  task.wake();
  await task.runNow();
  expect([task.status().runsCount, clock.waiting, tasks.list()]).toEqual([2, 0, []]);
});

it('doubles the pause after each failure up to its limit, and starts over after a success', async () => {
  const times: number[] = [];
  const { clock, pass } = open({
    intervalMilliseconds: 10,
    retryMilliseconds: 1,
    retryMillisecondsMax: 5,
    run(): void {
      if (times.push(clock.monotonic()) !== 6) throw new Error('broken');
    },
  });
  await pass(40, 1);
  expect(times.slice(1).map((time, at) => time - times[at]!)).toEqual([1, 2, 4, 5, 5, 10, 1, 2]);
});

it.each([
  ['join', 1],
  ['wake', 2],
  ['runNow', 2],
] as const)('shares a run among the calls of %s during a run', async (method, runsCount) => {
  const { clock, task, pass } = open({ run: (): Promise<void> => sleep(clock, 5) });
  void task.runNow();
  void task[method]();
  void task[method]();
  expect((await pass(5, 1)).runsCount).toBe(1);
  expect(await pass(20, 1)).toMatchObject({ state: 'idle', runsCount });
});

it.each([
  { ending: 'success', state: 'idle' },
  { ending: 'suspension', state: 'idle' },
  { ending: 'a long run with progress', state: 'running' },
])('is failing after a while, until $ending', async ({ ending, state }) => {
  const error = new Error('broken');
  let isOver = false;
  const { task, logged, pass } = open({
    isDue: () => !(isOver && ending === 'suspension'),
    async run() {
      if (!isOver) throw error;
      if (ending !== 'success') await Promise.withResolvers<void>().promise;
    },
  });
  await task.runNow();
  expect((await pass(failing - retry, retry)).state).toBe('retrying');
  expect((await pass(retry)).state).toBe('failing');
  isOver = true;
  await pass(3 * retry, retry);
  task.progress();
  expect(task.status()).toMatchObject({ state, lastError: { error } });
  expect(logged).toEqual([error]);
});

it('is stalled only without progress, and not during a declared wait', async () => {
  const { task, pass } = open({ run: () => Promise.withResolvers<void>().promise });
  void task.runNow();
  for (let step = 0; step < 3; step++) {
    expect((await pass(stalled - 1)).state).toBe('running');
    await task.pacer('idle')();
  }
  expect((await task.waitFor(pass(2 * stalled))).state).toBe('running');
  expect((await pass(stalled)).state).toBe('stalled');
});

it.each([
  { backlog: 5, change: 0, isDue: true, state: 'idle' },
  { backlog: 1000, change: -1, isDue: true, state: 'idle' },
  { backlog: 1000, change: 0, isDue: false, state: 'idle' },
  { backlog: 1000, change: 1, isDue: true, state: 'behind' },
])('is $state with a backlog of $backlog that changes by $change', async ({ backlog, change, isDue, state }) => {
  let left = backlog;
  const run = () => {
    left += change;
  };
  const { pass } = open({ intervalMilliseconds: retry, backlog: () => left, backlogMax: 10, isDue: () => isDue, run });
  await pass(retry);
  expect((await pass(taskBehindMilliseconds, retry)).state).toBe(state);
});

it.each([
  { urgency: 'idle', worked: slice, rest: (divisor - 1) * slice },
  { urgency: 'idle', worked: 2 * slice, rest: (divisor - 1) * 2 * slice },
  { urgency: 'idle', worked: 1000, rest: backgroundPauseMillisecondsMax },
  { urgency: 'soon', worked: slice, rest: backgroundShortPauseMillisecondsMax },
  { urgency: 'urgent', worked: slice, rest: slice },
] as const)(
  'rests for $rest ms after $worked ms of $urgency work, unless hurried',
  async ({ urgency, worked, rest }) => {
    const { clock, task } = open({});
    const pause = task.pacer(urgency);
    for (let round = 0; round < 2; round++) {
      clock.advance(slice - 1);
      await pause();
      clock.advance(worked - (slice - 1));
      const pausing = pause();
      clock.advance(rest - 1);
      expect(await Promise.race([pausing, nextTurn('resting')])).toBe('resting');
      clock.advance(1);
      await pausing;
    }
    clock.advance(worked);
    await task.hurry(pause);
    await task.close();
    await expect(pause()).rejects.toMatchObject({ code: 'unavailable' });
  },
);

it('does not count empty runs, and logs the first success after a failure', async () => {
  const levels: string[] = [];
  const tasks = new TaskRunner({ clock: new ManualClock(), report: (level) => levels.push(level) });
  const outcomes = ['failure', 'empty', 'success', 'success'];
  const task = tasks.add({
    name: 'task',
    run(running) {
      const outcome = outcomes.shift();
      if (outcome !== 'success') running.markEmpty();
      if (outcome === 'failure') throw new Error('broken');
    },
  });
  for (const want of [
    [1, 'warn'],
    [1, 'warn'],
    [2, 'warn', 'info'],
    [3, 'warn', 'info'],
  ]) {
    await task.runNow();
    expect([task.status().runsCount, ...levels]).toEqual(want);
  }
});
