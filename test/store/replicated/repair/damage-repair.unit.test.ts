import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { damageCheckMilliseconds, repairDamage } from '../../../../src/store/replicated/repair/damage-repair.js';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';
import { tasksOn } from '../../../support/time/tasks.js';
import { TurnClock } from '../../../support/time/turn-clock.js';

const bytes = Buffer.from('damaged on a');
const digest = digestBlob(bytes);

// `cluster-operations.system.test.ts` covers the repair of a real file.
it.each([
  { name: 'drops the copy of a deleted blob', replicas: 'abc', holders: 'a', isDeleted: true, isKept: false },
  {
    name: 'drops a copy that other nodes have taken over',
    replicas: 'bc',
    holders: 'abc',
    isDeleted: false,
    isKept: false,
  },
  { name: 'keeps a copy that no other node has', replicas: 'bc', holders: 'a', isDeleted: false, isKept: true },
])('$name', async ({ replicas, holders, isDeleted, isKept }) => {
  const clock = new TurnClock(500);
  const placement = { bits: 0, partitions: [{ replicas: [...replicas], joining: [], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names: [...'abc'], placement, clock });
  for (const name of holders) await cluster.stores.get(name)!.write(bytes);
  if (isDeleted) await cluster.tombstones.record([digest.hash], 'deleted');
  const errors: unknown[] = [];
  const store = { damagedCount: 1, listDamaged: async () => [digest] };
  const onFailed = (error: unknown) => errors.push(error);
  const repairing = repairDamage({ ...cluster.moveDepsAt('a'), store, tasks: tasksOn(clock, onFailed) });
  await sleep(clock, 3 * damageCheckMilliseconds);
  await repairing.close();
  expect([(await cluster.stores.get('a')!.usage()).blobs, errors]).toEqual([Number(isKept), []]);
  await cluster.close();
  clock.stop();
});
