import { createRouterTransport } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { healthLimits } from '../../../src/base/limits/health.js';
import { AgentClient } from '../../../src/client/services/agent-client.js';
import { AgentService } from '../../../src/gen/cairn/v1/agent_service_pb.js';
import { HealthMonitor } from '../../../src/server/health/health-monitor.js';
import {
  silentPollsCount,
  slowReplicaCheck,
  slowReplicaReportedMilliseconds,
  writeQuorumCheck,
} from '../../../src/server/health/link-checks.js';
import { roundPlacement } from '../../support/cluster/memory-cluster.js';
import { ManualClock } from '../../support/time/manual-clock.js';

function checkOf(names: string, blocked: Set<string>) {
  const clock = new ManualClock();
  const check = writeQuorumCheck({
    map: {
      self: 'a',
      placement: roundPlacement([...names], 3),
      placementRevision: 1,
      isCurrent: true,
      isUp: () => true,
    },
    urlOf: (nodeId) => `http://${nodeId}`,
    ping: async (nodeId) => blocked.has(nodeId) && Promise.reject(new Error('blocked')),
  });
  const monitor = new HealthMonitor({ nodeId: 'a', serving: new ServingState(), clock });
  monitor.add(check);
  /** Returns the findings of one report after each step of the clock. */
  return async (count: number, milliseconds: number = healthLimits.healthCheckMilliseconds) => {
    const findings = [];
    for (let poll = 0; poll < count; poll++) {
      await new Promise(setImmediate);
      clock.advance(milliseconds);
      findings.push(...(await monitor.conditions(false)));
    }
    return findings;
  };
}

it('refuses writes and names the links while the node reaches no quorum', async () => {
  const blocked = new Set('bc');
  const poll = checkOf('abc', blocked);
  const message = expect.stringContaining('b at http://b or c at http://c');
  // The monitor's first poll is immediate.
  expect(await poll(silentPollsCount.fail - 1)).toMatchObject([
    { code: 'replicas_unreachable', refusesWrites: true, message },
  ]);
  blocked.delete('c');
  await poll(1);
  expect(await poll(3 * silentPollsCount.fail)).toEqual([]);
});

it('a ping does not pass a link that drops jumbo frames', async () => {
  const pingWith = (readMaxBytes: number) =>
    new AgentClient(
      createRouterTransport((router) => router.service(AgentService, { describe: () => ({}) }), {
        router: { readMaxBytes },
      }),
    ).ping();
  await expect(pingWith(9000)).rejects.toThrow();
  await pingWith(65_536);
});

it('stays ready while other partitions have a quorum', async () => {
  expect(await checkOf('abcde', new Set('bc'))(3 * silentPollsCount.fail)).toEqual([]);
});

it('does not fail sooner because of frequent reports', async () => {
  expect(await checkOf('abc', new Set('bc'))(3 * silentPollsCount.fail, 1)).toEqual([]);
});

it('names a slow replica for a while, unless it is offline', () => {
  const clock = new ManualClock();
  const behindAt = new Map(['n2', 'n3'].map((nodeId) => [nodeId, clock.monotonic()]));
  const check = slowReplicaCheck({ map: { self: 'n1', isUp: (nodeId) => nodeId !== 'n3' }, clock, behindAt });
  expect(check.read(true)).toMatchObject([{ code: 'slow_replica', message: expect.stringContaining('n2') }]);
  clock.advance(slowReplicaReportedMilliseconds);
  expect(check.read(true)).toEqual([]);
});
