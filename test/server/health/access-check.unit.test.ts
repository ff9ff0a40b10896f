import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { credentialsCheck } from '../../../src/server/health/access-check.js';
import { HealthMonitor } from '../../../src/server/health/health-monitor.js';
import { testAccounts } from '../../support/access/accounts.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('takes a server out of service for reads only once it can admit no caller', async () => {
  const { accounts, add, clock } = await testAccounts({ outageGraceMilliseconds: 1000 });
  const serving = new ServingState();
  const monitor = new HealthMonitor({ nodeId: 'a', serving, clock: new ManualClock() });
  monitor.add(credentialsCheck(accounts));
  const obstacle = () => monitor.conditions(false).then(() => serving.readObstacle);
  await add('root', 'admin');
  // This ends the watch.
  await accounts.close();
  expect(await obstacle()).toBeUndefined();
  clock.pass(1000);
  expect(await obstacle()).toBe('no_metadata');
  accounts.authenticator.setFollowing(true);
  expect(await obstacle()).toBeUndefined();
});
