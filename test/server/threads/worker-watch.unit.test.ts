import { expect, it } from 'vitest';
import {
  ownThreadPath,
  silentTicksCount,
  stuckWorkerSeconds,
  type ThreadActivity,
  threadActivity,
  WorkerWatch,
  workerTickMilliseconds,
} from '../../../src/server/threads/worker-watch.js';
import { ManualClock } from '../../support/time/manual-clock.js';

function watchSilentWorker(activityAt: (second: number) => ThreadActivity | undefined, isDiskSlow = false) {
  const [clock, response, seen] = [new ManualClock(), Promise.withResolvers<void>(), { isStuck: false }];
  const watch = new WorkerWatch({
    clock,
    ping: () => response.promise,
    activity: () => activityAt(clock.monotonic() / 1000),
    isDiskSlow: () => isDiskSlow,
    onSilent(isStuck) {
      seen.isStuck = isStuck;
    },
  });
  const tick = (count: number) => {
    for (let left = count; left > 0; left--) clock.advance(workerTickMilliseconds);
  };
  return { watch, response, seen, tick };
}

const asleep = () => ({ isAsleep: true, processorSeconds: 0 });
const running = (share: number) => (second: number) => ({ isAsleep: false, processorSeconds: share * second });

it.each([
  { name: 'sleeps', activity: asleep, isStuck: true },
  { name: 'loops', activity: running(1), isStuck: true },
  { name: 'runs on a system that does not tell', activity: () => undefined, isStuck: true },
  { name: 'gets a tenth of a processor', activity: running(0.1), isStuck: false },
  { name: 'waits in a read', activity: running(0), isStuck: false },
  { name: 'sleeps while the disk is stalled', activity: asleep, isDiskSlow: true, isStuck: false },
])('a silent worker that $name is stuck: $isStuck', ({ activity, isDiskSlow, isStuck }) => {
  const { watch, seen, tick } = watchSilentWorker(activity, isDiskSlow);
  tick(stuckWorkerSeconds - 1);
  expect([watch.silence.aborted, seen.isStuck]).toEqual([true, false]);
  tick(3 * stuckWorkerSeconds);
  expect(seen.isStuck).toBe(isStuck);
});

it('forgets the silence when the worker responds', async () => {
  const { watch, response, tick } = watchSilentWorker(asleep);
  tick(silentTicksCount);
  expect([watch.isLagging, watch.silence.aborted]).toEqual([true, false]);
  tick(1);
  response.resolve();
  await response.promise;
  expect([watch.isLagging, watch.silence.aborted]).toEqual([false, false]);
});

it.runIf(process.platform === 'linux')('reads the activity of a thread', () => {
  const activity = threadActivity(ownThreadPath());
  const { user, system } = process.cpuUsage();
  expect(activity?.isAsleep).toBe(false);
  expect(activity?.processorSeconds).toSatisfy((seconds) => seconds > 0 && seconds <= (user + system) / 1e6 + 0.1);
});
