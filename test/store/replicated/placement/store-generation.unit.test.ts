// A node whose store was rolled back loses no blob, and resurrects no deleted one.

import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { generationMilliseconds as interval } from '../../../../src/store/replicated/placement/store-generation.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { SimulatedCluster } from '../../../support/simulation/simulated-cluster.js';

it.each([
  { name: 'an old copy', pause: 5 * interval, isThirdAway: false, rollbacksCount: 1 },
  { name: 'an old copy, with a third node offline', pause: 5 * interval, isThirdAway: true, rollbacksCount: 1 },
  { name: 'a copy from just before a crash', pause: 0, isThirdAway: false, rollbacksCount: 0 },
  {
    name: 'a copy from just before a crash, with a third node offline',
    pause: 0,
    isThirdAway: true,
    rollbacksCount: 0,
  },
])('recovers from $name', async ({ pause, isThirdAway, rollbacksCount }) => {
  const random = seededRandom(5);
  const cluster = new SimulatedCluster(random);
  try {
    await cluster.open(3);
    await cluster.settled();
    const [first, second, third] = [...cluster.machines.values()];
    const { replicated } = first!.node!;
    const deleted = await replicated.write(random.bytes(100));
    await sleep(cluster.clock, 5 * interval);
    const putBack = await cluster.snapshot(second!.name);
    // The node's last writes are not reflected in its generation.
    second!.isKilled = pause === 0;
    // If the third node also missed the delete, an undetected old copy would look like a blob that was written again.
    third!.isSilent = isThirdAway && pause > 0;
    await replicated.delete([deleted.digest.hash]);
    third!.isSilent = isThirdAway;
    const stored = await replicated.write(random.bytes(100));
    await sleep(cluster.clock, pause);
    await putBack();
    third!.isSilent = false;
    await sleep(cluster.clock, 5 * interval);
    await cluster.settled();
    for (const { store } of cluster.machines.values()) expect(await store.list({ limit: 10 })).toEqual([stored.digest]);
    expect([cluster.rollbacksCount, cluster.errors]).toEqual([rollbacksCount, []]);
  } finally {
    await cluster.close();
  }
});

it('does not report a blob absent on the evidence of an old copy', async () => {
  const random = seededRandom(5);
  const cluster = new SimulatedCluster(random);
  try {
    await cluster.open(3);
    await cluster.settled();
    const [first, second, third] = [...cluster.machines.values()];
    const putBack = await cluster.snapshot(second!.name);
    third!.isSilent = true;
    const { digest } = await first!.node!.replicated.write(random.bytes(100));
    await sleep(cluster.clock, 5 * interval);
    first!.isSilent = true;
    await putBack();
    third!.isSilent = false;
    await sleep(cluster.clock, 5 * interval);
    await expect(second!.node!.replicated.open(digest.hash)).rejects.toMatchObject({ code: 'unavailable' });
  } finally {
    await cluster.close();
  }
});
