import { beforeEach, expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { healthLimits } from '../../../src/base/limits/health.js';
import { healthReport } from '../../../src/base/monitoring/health.js';
import { type Finding, HealthMonitor } from '../../../src/server/health/health-monitor.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const slow: Finding = { code: 'slow', state: 'degraded', message: 'm', advice: 'a' };
const full: Finding = { ...slow, code: 'full', state: 'failing', refusesWrites: true };

let clock: ManualClock;
let serving: ServingState;
let monitor: HealthMonitor;

beforeEach(() => {
  clock = new ManualClock();
  serving = new ServingState();
  monitor = new HealthMonitor({ nodeId: 'n1', serving, clock });
});

async function pass(milliseconds: number): Promise<void> {
  await new Promise(setImmediate);
  clock.advance(milliseconds);
  await new Promise(setImmediate);
}

it('reports the worst state of each component, and names the node unless a check is shared', async () => {
  monitor.add({ part: 'cache', read: () => [] });
  monitor.add({ part: 'bucket', isShared: true, read: async () => [slow] });
  monitor.add({ part: 'disk', read: () => [slow, full] });
  const report = healthReport(monitor.parts, await monitor.conditions(true));
  expect(report).toMatchObject({ state: 'failing', parts: { cache: 'ok', bucket: 'degraded', disk: 'failing' } });
  expect(report.conditions.map(({ code, node }) => [code, node])).toEqual([
    ['full', 'n1'],
    ['slow', undefined],
    ['slow', 'n1'],
  ]);
});

it('withdraws readiness while a condition refuses writes, even if no report is requested', async () => {
  let findings = [slow];
  monitor.add({ part: 'metadata', everyMilliseconds: 1000, read: () => findings });
  expect(serving.status).toBe('serving');
  findings = [slow, full];
  await pass(1000);
  expect(serving).toMatchObject({ status: 'read_only', reason: 'full' });
  const report = monitor.reporter('disk');
  report([{ ...full, code: 'storage' }]);
  findings = [];
  await pass(1000);
  expect(serving.reason).toBe('storage');
  report([]);
  expect(serving.status).toBe('serving');
});

it('reports a check that throws or hangs as unknown, and never runs it concurrently', async () => {
  let runs = 0;
  monitor.add({
    part: 'disk',
    read() {
      runs++;
      return new Promise(() => {});
    },
  });
  monitor.add({ part: 'gc', read: () => Promise.reject(new Error('no')) });
  const unknownAfter = async (milliseconds: number) => {
    const asked = monitor.conditions(true);
    await pass(milliseconds);
    return (await asked).map(({ part, state }) => `${part} ${state}`);
  };
  expect(await unknownAfter(healthLimits.healthWaitMillisecondsMax)).toEqual(['gc unknown']);
  expect(await unknownAfter(healthLimits.healthStaleMilliseconds)).toEqual(['disk unknown', 'gc unknown']);
  expect(runs).toBe(1);
});
