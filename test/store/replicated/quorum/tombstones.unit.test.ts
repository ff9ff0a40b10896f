import { afterEach, beforeEach, expect, it } from 'vitest';
import { type BlobHash, hashKey, toHash } from '../../../../src/base/digest.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import { tombstonesPerShardCount } from '../../../../src/store/replicated/quorum/tombstones.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';

const names = ['a', 'b', 'c'];
const kept = tombstonesPerShardCount.usually;
let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
});
afterEach(() => cluster.close());

/** All in one shard. */
function hashes(first: number, count: number): BlobHash[] {
  return Array.from({ length: count }, (_, at) => {
    const hash = Buffer.alloc(32);
    hash.writeUInt32BE(first + at, 28);
    return toHash(hash);
  });
}

const countRows = () => cluster.kv.count(prefixRange(textKey('retain/tombstones/')));

it('finds the blobs that were recorded, and no others', async () => {
  const [deleted, other] = hashes(0, 2) as [BlobHash, BlobHash];
  await cluster.tombstones.record([deleted, deleted], 'deleted');
  expect([...(await cluster.tombstones.find([deleted, other])).keys()]).toEqual([hashKey(deleted)]);
});

it('keeps the newest of each kind, so that evictions do not push out explicit deletes', async () => {
  const { tombstones } = cluster;
  await tombstones.record(hashes(0, 1), 'deleted');
  for (let round = 1; round <= 4; round++) await tombstones.record(hashes(round * kept, kept), 'collected');
  expect(await countRows()).toBeLessThanOrEqual(2 * kept + 1);
  expect((await tombstones.find([...hashes(0, 1), ...hashes(4 * kept, kept)])).size).toBe(kept + 1);
  expect((await tombstones.find(hashes(kept, kept))).size).toBe(0);
});

it('keeps more explicit deletes while a node is stale', async () => {
  await cluster.staleMarks.mark(() => [{ nodeId: 'c', partition: 0 }]);
  await cluster.readBehind();
  await cluster.tombstones.record(hashes(0, 4 * kept), 'deleted');
  expect(await countRows()).toBe(4 * kept);
});
