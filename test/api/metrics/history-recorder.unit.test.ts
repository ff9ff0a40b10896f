import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import {
  HistoryRecorder,
  type HistoryRecorderDeps,
  historySamplesCountMax,
  historyStepsCount,
} from '../../../src/api/metrics/history-recorder.js';
import { healthLimits } from '../../../src/base/limits/health.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { type Sample, sumOf } from '../../../src/base/monitoring/history.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const [minute, hour] = [60_000, 3600_000];

function machine() {
  const clock = new ManualClock();
  const state = { saved: [] as readonly Sample[], saves: 0, offset: 0, failures: 0 };
  const start = async (deps: Partial<HistoryRecorderDeps> = {}) => {
    let requests = 0;
    const recorder = await HistoryRecorder.open({
      clock: { now: () => clock.now() + state.offset, monotonic: clock.monotonic, after: clock.after.bind(clock) },
      storage: {
        load: async () => state.saved,
        save: async (saved) => void Object.assign(state, { saved, saves: state.saves + 1 }),
      },
      activity: async () => sumOf([{ requests, latency: [0, requests] }]),
      usage: async () => ({ blobs: requests, bytes: 0 }),
      tasks: tasksOn(clock, () => void state.failures++),
      ...deps,
    });
    /** Serves one request a second. */
    const run = async (milliseconds: number, step: number = protocolLimits.historySampleMilliseconds) => {
      for (let left = milliseconds; left > 0; left -= step) {
        requests += step / 1000;
        clock.advance(step);
        await nextTurn();
      }
    };
    return { recorder, run };
  };
  return { clock, state, start };
}

const gapsIn = (samples: readonly Sample[]) =>
  samples.slice(1).flatMap(({ start }, at) => start - samples[at]!.end || []);

it('keeps one day in a bounded number of samples, at the true rate', async () => {
  const { start, state } = machine();
  const { recorder, run } = await start();
  await run(26 * hour, minute);
  expect(state.saves).toBe(26 * 12);
  expect(state.saved.length).toBeLessThanOrEqual(23 * 12 + 62);
  for (const minutes of [60, 1440]) {
    const samples = await recorder.read(minutes);
    expect(samples.length).toBeLessThanOrEqual(historyStepsCount + 2);
    expect(gapsIn(samples)).toEqual([]);
    expect(sumOf(samples).requests / 60 / minutes).toBeCloseTo(1, 2);
    expect(samples.map(({ latency }) => latency)).toEqual(samples.map(({ start, end }) => [0, (end - start) / 1000]));
    expect(samples.at(-1)!.usage?.blobs).toBe(26 * 3600);
  }
});

it('keeps the gap of a short restart, also after merging', async () => {
  const { start, clock } = machine();
  const first = await start();
  await first.run(13_000, 1000);
  await first.recorder.close();
  expect(clock.waiting).toBe(0);
  clock.advance(1000);
  const second = await start();
  await second.run(2 * hour, minute);
  const samples = await second.recorder.read(1440);
  expect([gapsIn(samples), sumOf(samples).requests]).toEqual([[1000], 7213]);
});

it('stays bounded through any number of restarts', async () => {
  const { start, clock, state } = machine();
  for (let count = 0; count < historySamplesCountMax + 5; count++) {
    await (await start()).recorder.close();
    clock.advance(1000);
  }
  expect(state.saved).toHaveLength(historySamplesCountMax);
});

it.each([
  { name: 'forward', offset: hour, gaps: [hour], requests: 240 },
  { name: 'back', offset: -minute, gaps: [], requests: 180 },
])('stays ordered when the clock jumps $name', async ({ offset, gaps, requests }) => {
  const { start, state } = machine();
  const { recorder, run } = await start();
  await run(2 * minute);
  state.offset = offset;
  await run(2 * minute);
  const samples = await recorder.read(1440);
  expect([gapsIn(samples), sumOf(samples).requests]).toEqual([gaps, requests]);
});

it('continues in memory when it can neither load nor save', async () => {
  const { start, state } = machine();
  const fail = () => Promise.reject(new Error('disk'));
  const { recorder, run } = await start({ storage: { load: fail, save: fail } });
  await run(6 * minute);
  expect(sumOf(await recorder.read(60)).requests).toBe(360);
  await recorder.close();
  // The same error is logged once.
  expect(state.failures).toBe(1);
});

it('closes although a worker never responds', async () => {
  const { start, clock, state } = machine();
  const { recorder } = await start({ activity: () => new Promise(() => {}) });
  const closing = recorder.close();
  clock.advance(healthLimits.historyWaitMillisecondsMax);
  await closing;
  expect(state.saves).toBe(1);
});
