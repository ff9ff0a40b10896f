import { expect, it } from 'vitest';
import { Nodes } from '../../../src/cluster/nodes.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { EvictionHold, evictionHoldMilliseconds } from '../../../src/server/backend/eviction-hold.js';
import { openMemoryKv } from '../../support/servers/retained.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';
import { tasksOn } from '../../support/time/tasks.js';

it.each(['returns as a cache', 'stays away for a day'])(
  'holds eviction, also after a restart, until the server without a size limit %s',
  async (end) => {
    const [kv, clock] = [await openMemoryKv(), new ManualClock()];
    const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed() {} });
    const nodes = new Nodes({ kv, rows, clock, random: seededRandom(1) });
    const register = (nodeId: string, capabilities: string[]) =>
      nodes.register({ nodeId, url: 'http://a', roles: ['datanode'], zone: '', capabilities, capacityBytes: 1 });
    const deps = { kv, rows, nodes, clock, nodeId: 'cache', mayHaveSession: () => true, tasks: tasksOn(clock) };
    let hold = new EvictionHold(deps);
    let stop = hold.start();
    const isHeldAfter = async (milliseconds: number) => {
      // The second step lets the periodic check see the whole time.
      for (const step of [milliseconds, 60_000]) {
        clock.advance(step);
        await settle();
      }
      return hold.isHeld;
    };

    await register('older release', []);
    expect(await isHeldAfter(1)).toBe(false);
    await register('store', ['--max-size=none']);
    expect(await isHeldAfter(1)).toBe(true);
    await stop();
    await nodes.unregister('store');
    await settle();
    // No cache server runs meanwhile, so the other server may have run until just now.
    clock.advance(2 * evictionHoldMilliseconds);
    hold = new EvictionHold(deps);
    stop = hold.start();
    expect(await isHeldAfter(evictionHoldMilliseconds / 2)).toBe(true);
    expect(hold.check.read(false)).toMatchObject([
      { message: expect.stringContaining('until a cache server has run for a day without a restart') },
    ]);
    if (end === 'returns as a cache') await register('store', ['--max-size=1000']);
    expect(await isHeldAfter(end === 'returns as a cache' ? 1 : evictionHoldMilliseconds / 2)).toBe(false);

    await stop();
    nodes.close();
    await rows.close();
    await kv.close();
  },
);
