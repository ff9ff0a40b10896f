import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { diskReporter } from '../../../src/server/compose/health.js';
import { HealthMonitor } from '../../../src/server/health/health-monitor.js';
import { quorumCheck } from '../../../src/server/health/metadata-checks.js';
import { ManualClock } from '../../support/manual-clock.js';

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
