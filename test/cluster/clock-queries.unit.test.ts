import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import { ClockQueries } from '../../src/cluster/clock-queries.js';
import { clocksPrefix } from '../../src/cluster/node-rows.js';
import { Nodes } from '../../src/cluster/nodes.js';
import { FollowedRows } from '../../src/meta/followed-rows.js';
import { textKey } from '../../src/meta/keys.js';
import { openMemoryKv } from '../support/servers/retained.js';

async function begin() {
  const kv = await openMemoryKv();
  const rows = await FollowedRows.open({ kv, clock: systemClock, prefix: 'cluster/', onFailed() {} });
  const nodes = new Nodes({ kv, rows, clock: systemClock, random: systemRandom });
  await nodes.register({
    nodeId: 'b',
    url: 'http://b',
    roles: ['master'],
    zone: '',
    capabilities: [],
    capacityBytes: 1,
  });
  onTestFinished(() => rows.close().then(() => kv.close()));
  const clock = { time: 1, now: () => clock.time };
  const stop = new ClockQueries({ kv, rows, clock, nodeId: 'b' }).serve();
  const asking = new ClockQueries({ kv, rows, clock: systemClock, nodeId: 'a' });
  const ask = (signal = new AbortController().signal) => asking.timeOf('b', signal);
  return { kv, nodes, clock, stop, ask };
}

it('returns the current time of a node, and never an earlier response', async () => {
  const { clock, stop, ask } = await begin();
  expect(await ask()).toBe(1);
  clock.time = 2;
  expect(await Promise.all([ask(), ask()])).toEqual([2, 2]);
  stop();
  await expect(ask(AbortSignal.timeout(20))).rejects.toMatchObject({ code: 'unavailable' });
});

it.each(['remove', 'unregister'] as const)('leaves no row after %s', async (method) => {
  const { kv, nodes, ask } = await begin();
  await ask();
  await nodes[method]('b');
  await expect(ask()).rejects.toMatchObject({ code: 'unavailable' });
  expect(await kv.get(textKey(`${clocksPrefix}b`))).toBeUndefined();
});
