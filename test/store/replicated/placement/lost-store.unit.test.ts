// A node that returns with a new disk is backfilled, and its missing blobs are not mistaken for deleted ones.

import { expect, it } from 'vitest';
import type { Digest } from '../../../../src/base/digest.js';
import { errorCode } from '../../../../src/base/errors.js';
import type { WriteResult } from '../../../../src/base/store/blob-store.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { SimulatedCluster } from '../../../support/simulation/simulated-cluster.js';

it.each([
  { name: 'when the other replicas are current', isOneBehind: false },
  { name: 'when only one other replica has a blob', isOneBehind: true },
])('backfills a node with an empty disk, $name', async ({ isOneBehind }) => {
  const random = seededRandom(3);
  const cluster = new SimulatedCluster(random);
  try {
    await cluster.open(3);
    await cluster.settled();
    const [first, second, third] = [...cluster.machines.values()];
    third!.isSilent = isOneBehind;
    const digests: Digest[] = [];
    /** Fails while the metadata has no leader, which happens occasionally. */
    const write = (bytes: Uint8Array): Promise<WriteResult> =>
      first!.node!.replicated.write(bytes).catch((error: unknown) => {
        if (errorCode(error) !== 'unavailable') throw error;
        return write(bytes);
      });
    const store = async (count: number) => {
      for (let i = 0; i < count; i++) digests.push((await write(random.bytes(100))).digest);
    };
    await store(20);
    await cluster.loseDisk(second!.name);
    third!.isSilent = false;
    await store(10);
    await cluster.settled();
    for (const { store } of cluster.machines.values()) {
      const stats = await store.stat(digests.map(({ hash }) => hash));
      expect(stats.filter((stat) => stat === undefined)).toEqual([]);
    }
    expect(await cluster.countStale()).toBe(0);
    expect(cluster.errors).toEqual([]);
  } finally {
    await cluster.close();
  }
});
