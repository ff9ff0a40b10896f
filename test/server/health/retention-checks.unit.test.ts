// Persistent GC failures are reported, and transient ones are not.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { CairnError, type ErrorCode } from '../../../src/base/errors.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { collectionCheck } from '../../../src/server/health/retention-checks.js';
import { Collector, gcOutageMilliseconds } from '../../../src/store/gc/collector.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const reported = [{ code: 'gc_fails', state: 'degraded', message: expect.stringContaining('the cause') }];

function openCollector() {
  const clock = new ManualClock();
  const state = { code: undefined as ErrorCode | undefined, isSuspended: false, loggedCount: 0 };
  const collector = new Collector({
    clock,
    store: new MemoryStore(),
    retaining: { findGarbage: async () => [], sweep: async () => [] },
    trust: {
      get state() {
        return state.isSuspended ? 'metadata-distrusted' : 'trusted';
      },
      async acceptMetadata() {},
      async acceptLoss() {},
      async check() {
        if (state.code !== undefined) throw new CairnError(state.code, 'the cause');
      },
    },
    scansAll: () => true,
    onAccepted() {},
    onCollected() {},
    tasks: tasksOn(clock, () => state.loggedCount++),
  });
  collector.release({ mark: async () => true });
  /** Makes the next background collection fail with this code, or succeed. Returns the check's findings afterwards. */
  const attempt = async (code: ErrorCode | undefined, after: number = gcLimits.gcRetryMilliseconds) => {
    state.code = code;
    clock.advance(after);
    for (let turns = 0; turns < 10; turns++) await nextTurn();
    return collectionCheck(collector).read(true);
  };
  return { collector, state, attempt };
}

it.each(['failed_precondition', 'corrupt'] as const)('reports %s from its retry until a success', async (code) => {
  const { attempt, state } = openCollector();
  expect(await attempt(code)).toEqual([]);
  for (const next of [code, 'unavailable', code] as const) expect(await attempt(next)).toMatchObject(reported);
  expect(state.loggedCount).toBe(1);
  expect(await attempt(undefined)).toEqual([]);
});

it('clears the condition when a requested collection succeeds', async () => {
  const { attempt, state, collector } = openCollector();
  await attempt('corrupt');
  await attempt('corrupt');
  await expect(collector.collectAll()).rejects.toMatchObject({ code: 'corrupt' });
  expect(collectionCheck(collector).read(true)).toMatchObject(reported);
  state.code = undefined;
  await collector.collectAll();
  expect(collectionCheck(collector).read(true)).toEqual([]);
});

it('does not report transient failures', async () => {
  const { attempt } = openCollector();
  for (const code of ['unavailable', 'timeout', 'corrupt', 'unavailable', 'corrupt', 'no_space', undefined] as const) {
    expect(await attempt(code)).toEqual([]);
  }
});

it('reports a node that is unresponsive for a long time', async () => {
  const { attempt } = openCollector();
  await attempt('unavailable');
  expect(await attempt('unavailable', gcOutageMilliseconds)).toMatchObject(reported);
  expect(await attempt(undefined)).toEqual([]);
});

it('leaves distrusted metadata to its own condition', async () => {
  const { attempt, state } = openCollector();
  await attempt('corrupt');
  expect(await attempt('corrupt')).toMatchObject(reported);
  state.isSuspended = true;
  for (let i = 0; i < 3; i++) expect(await attempt('failed_precondition')).toEqual([]);
});
