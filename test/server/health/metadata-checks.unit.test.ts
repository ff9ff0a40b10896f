import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { diskReporter } from '../../../src/server/compose/health.js';
import { HealthMonitor } from '../../../src/server/health/health-monitor.js';
import { membershipCheck, quorumCheck } from '../../../src/server/health/metadata-checks.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('a member that is cut off blames its full disk, and its peers only once there is space', async () => {
  const serving = new ServingState();
  const monitor = new HealthMonitor({ nodeId: 'a', serving, clock: new ManualClock() });
  const report = diskReporter(monitor, serving);
  monitor.add(quorumCheck('raft', { isCurrent: false }, serving));
  const found = async () => (await monitor.conditions(true)).map(({ part, code }) => `${part} ${code}`).sort();
  report('disk', 'no_space');
  expect(await found()).toEqual(['disk no_space', 'metadata no_space']);
  expect(serving.reason).toBe('no_space');
  report('disk', undefined);
  expect(await found()).toEqual(['metadata no_leader']);
});

function failingHeartbeats(isReplicated: boolean) {
  const clock = new ManualClock();
  const rows = { isCurrent: true };
  const member = { trouble: { error: new Error('no response'), since: clock.monotonic() } };
  const check = membershipCheck(member, rows, clock, () => isReplicated);
  const after = (seconds: number) => {
    clock.advance(1000 * seconds);
    return check.read(false);
  };
  return { clock, rows, member, after };
}

it('a replica whose heartbeats keep failing fails its probe, not counting the time without metadata', () => {
  const { clock, rows, member, after } = failingHeartbeats(true);
  expect(after(20)).toEqual([]);
  rows.isCurrent = false;
  expect(after(60)).toEqual([]);
  rows.isCurrent = true;
  expect(after(9)).toEqual([]);
  expect(after(1)).toMatchObject([{ code: 'heartbeats_fail', state: 'failing', refusesWrites: true }]);
  // A heartbeat succeeds between two polls.
  clock.advance(1);
  member.trouble = { ...member.trouble, since: clock.monotonic() };
  expect(after(1)).toEqual([]);
});

it('a server without replicas stays ready although its heartbeats fail', () => {
  const findings = failingHeartbeats(false).after(30);
  expect(findings).toMatchObject([{ code: 'heartbeats_fail', state: 'degraded' }]);
  expect(findings).not.toHaveProperty('0.refusesWrites');
});
