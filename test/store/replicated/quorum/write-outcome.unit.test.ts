// The error of a rejected write gives the cause and the remedy.

import { expect, it } from 'vitest';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';

it.each([
  { replicas: 'abc', state: 'inMaintenance', want: /b is in maintenance, c is in maintenance.*maintenance b off/ },
  { replicas: 'abc', state: 'down', want: /b is offline, c is offline.*cluster replace b/ },
  { replicas: 'axy', state: 'down', want: /x is gone, y is gone.*cluster accept-loss/ },
] as const)('names the cause: $want', async ({ replicas, state, want }) => {
  const placement = { bits: 0, partitions: [{ replicas: [...replicas], joining: [], leaving: [] }] };
  const cluster = await MemoryCluster.open({ names: [...'abc'], placement });
  for (const name of replicas.slice(1)) cluster[state].add(name);
  await expect(cluster.storeAt('a').write(Buffer.from('refused'))).rejects.toMatchObject({
    code: 'too_few_replicas',
    message: expect.stringMatching(want),
  });
  await cluster.close();
});
