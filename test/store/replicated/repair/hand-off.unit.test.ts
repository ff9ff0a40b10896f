// Hand-off of blobs that the replicas lack.

import { expect, it } from 'vitest';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { handOffPartition } from '../../../../src/store/replicated/repair/hand-off.js';
import { MemoryCluster } from '../../../support/cluster/memory-cluster.js';

it('makes a blob standalone on replicas that have it as collectable', async () => {
  const partition = { replicas: ['b'], joining: [], leaving: ['a'] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement: { bits: 0, partitions: [partition] } });
  const bytes = Buffer.from('stored by its digest, and a part of a file');
  await cluster.stores.get('a')!.write(bytes);
  await cluster.stores.get('b')!.write(bytes, { collectable: true });
  for await (const _ of handOffPartition(cluster.moveDepsAt('a'), 0));
  expect(await cluster.stores.get('b')!.stat([digestBlob(bytes).hash], { intent: 'keep' })).toEqual([
    { size: bytes.length },
  ]);
  await cluster.close();
});

it.each([
  {
    name: 'hands off a pre-existing blob even if it has a tombstone',
    hasPreexistingBlobs: true,
    isDeleted: true,
    isLeft: true,
  },
  {
    name: 'does not resurrect a blob that was deleted while the node was offline',
    hasPreexistingBlobs: false,
    isDeleted: true,
    isLeft: false,
  },
  {
    name: 'hands off what the replicas lack without a tombstone',
    hasPreexistingBlobs: false,
    isDeleted: false,
    isLeft: true,
  },
])('$name', async ({ hasPreexistingBlobs, isDeleted, isLeft }) => {
  const partition = { replicas: ['b'], joining: [], leaving: ['a'] };
  const cluster = await MemoryCluster.open({ names: ['a', 'b'], placement: { bits: 0, partitions: [partition] } });
  const bytes = Buffer.from('only here');
  await cluster.stores.get('a')!.write(bytes);
  if (isDeleted) await cluster.tombstones.record([digestBlob(bytes).hash], 'deleted');
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  for await (const _ of handOffPartition(
    cluster.moveDepsAt('a', { hasPreexistingBlobs: () => hasPreexistingBlobs }),
    0,
  ));
  const stats = await Promise.all(['a', 'b'].map((name) => cluster.stores.get(name)!.stat([digestBlob(bytes).hash])));
  expect(stats.map(([stat]) => stat !== undefined)).toEqual([false, isLeft]);
  await cluster.close();
});
