// A node's blobs after a backfill. The simulated cluster covers nodes that come and go.

import { expect, it } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { backfillPartition, type MoveDeps } from '../../../../src/store/replicated/repair/backfill.js';
import type { LocalReplica } from '../../../../src/store/replicated/replica/local-replica.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';

const names = ['a', 'b', 'c'];

/** Backfills node a. */
async function backfill(
  cluster: MemoryCluster,
  known?: Parameters<MemoryCluster['moveDepsAt']>[1],
): Promise<LocalReplica> {
  const deps = cluster.moveDepsAt('a', known);
  for await (const _ of backfillPartition(deps, 0));
  return deps.local;
}

it('stores a blob as standalone if any other node does', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const [here, near, far] = names.map((name) => cluster.stores.get(name)!);
  const [missed, lacking, collectable] = ['missed', 'lacking', 'part'].map((text) => Buffer.from(text));
  await here!.write(missed!, { collectable: true });
  await near!.write(missed!);
  await near!.write(lacking!, { collectable: true });
  await far!.write(lacking!);
  for (const store of [near!, far!]) await store.write(collectable!, { collectable: true });
  const local = await backfill(cluster);
  const hashes = [missed, lacking, collectable].map((bytes) => digestBlob(bytes!).hash);
  const kept = await local.stat(hashes, { intent: 'keep' });
  expect(kept.map((stat) => stat !== undefined)).toEqual([true, true, false]);
  expect(await local.stat([hashes[2]!])).toEqual([{ size: collectable!.length }]);
  await cluster.close();
});

it('does not resurrect a blob whose delete one node missed, even if another node is lost', async () => {
  const partition = { replicas: ['b', 'c', 'd'], joining: [], leaving: [] };
  const cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, partitions: [partition] } });
  const { down, silent } = cluster;
  const [deleted, stored] = ['deleted', 'stored'].map((text) => Buffer.from(text));
  const hashes = [deleted, stored].map((bytes) => digestBlob(bytes!).hash);
  const store = cluster.storeAt('b');
  await store.write(deleted!, { copiesMin: 3 });
  for (const nodes of [down, silent]) nodes.add('c');
  await store.delete([hashes[0]!]);
  await store.write(stored!);
  for (const nodes of [down, silent]) nodes.delete('c');
  expect(await cluster.readBehind()).toEqual(['c/0']);
  down.add('d');
  cluster.placement = { bits: 0, partitions: [{ ...partition, joining: ['a'] }] };
  // Only d could confirm whether b has lost the blob or the others have deleted it.
  await expect(backfill(cluster)).rejects.toMatchObject({ code: 'unavailable' });
  const local = await backfill(cluster, { isExpected: () => false });
  expect((await local.stat(hashes)).map((stat) => stat !== undefined)).toEqual([false, true]);
  await cluster.close();
});

it('keeps a blob that a crashed writer left on a majority, once a client relies on it', async () => {
  const partition = { replicas: ['b', 'c', 'd'], joining: [], leaving: [] };
  const cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, partitions: [partition] } });
  const bytes = Buffer.from('uploaded once more');
  const { hash } = digestBlob(bytes);
  await cluster.tombstones.record([hash], 'deleted');
  // No stale mark records that d missed the write.
  for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
  expect(await cluster.storeAt('c').stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
  await cluster.staleMarks.mark(() => [{ nodeId: 'c', partition: 0 }]);
  await cluster.readBehind();
  cluster.down.add('b with a lost disk');
  cluster.placement = {
    bits: 0,
    partitions: [{ ...partition, replicas: ['b with a lost disk', 'c', 'd'], joining: ['a'] }],
  };
  const local = await backfill(cluster, { isExpected: () => false });
  expect(await local.stat([hash])).toEqual([{ size: bytes.length }]);
  await cluster.close();
});

it.each([
  { what: 'was in flight to a majority', replicas: ['a', 'b', 'c'], joining: [], holder: 'a' },
  { what: 'was in flight to a stale replica', replicas: ['lost', 'b', 'c'], joining: ['a'], holder: 'b' },
])('keeps a blob that $what during the comparison', async ({ replicas, joining, holder }) => {
  const cluster = await MemoryCluster.open({
    names,
    placement: { bits: 0, partitions: [{ replicas, joining, leaving: [] }] },
  });
  cluster.down.add('lost');
  const bytes = Buffer.from('slow');
  const { hash } = digestBlob(bytes);
  const { staleMarks, stores } = cluster;
  await stores.get(holder)!.write(bytes);
  await cluster.tombstones.record([hash], 'deleted');
  await staleMarks.mark(() => [{ nodeId: holder, partition: 0 }]);
  await cluster.readBehind();
  const deps = cluster.moveDepsAt('a', {
    isExpected: () => false,
    writesSettled: async () => void (await stores.get('b')!.write(bytes)),
  });
  // The last node fetches the blob right after it was queried, and is then current.
  const staleSince = async () => {
    await stores.get('c')!.write(bytes);
    return undefined;
  };
  const rows: typeof deps.staleMarks = {
    staleSince,
    mark: (missed) => staleMarks.mark(missed),
    beginBackfill: (...backfill) => staleMarks.beginBackfill(...backfill),
    endBackfill: (...backfill) => staleMarks.endBackfill(...backfill),
  };
  for await (const _ of backfillPartition({ ...deps, staleMarks: rows }, 0));
  expect(await deps.local.stat([hash])).toEqual([{ size: bytes.length }]);
  await cluster.close();
});

it('does not treat a partition as empty while its only replica is offline', async () => {
  const partition = { replicas: ['b'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names, placement: { bits: 0, partitions: [partition] } });
  const bytes = Buffer.from('from before there were others');
  await cluster.stores.get('b')!.write(bytes);
  cluster.down.add('b');
  await expect(backfill(cluster)).rejects.toMatchObject({ code: 'unavailable' });
  cluster.down.delete('b');
  const local = await backfill(cluster);
  expect(await local.stat([digestBlob(bytes).hash])).toEqual([{ size: bytes.length }]);
  await cluster.close();
});

it('does not resurrect a blob that was deleted while the joining node was offline', async () => {
  const partition = { replicas: ['b', 'c', 'd'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, partitions: [partition] } });
  const { down, silent } = cluster;
  const bytes = Buffer.from('deleted');
  const { hash } = digestBlob(bytes);
  const store = cluster.storeAt('b');
  await store.write(bytes);
  await backfill(cluster);
  for (const nodes of [down, silent]) nodes.add('a');
  await store.delete([hash]);
  for (const nodes of [down, silent]) nodes.delete('a');
  await backfill(cluster);
  for (const each of cluster.stores.values()) expect(await each.stat([hash])).toEqual([undefined]);
  await cluster.close();
});

it('drops deleted blobs without waiting for a long upload of another blob', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const deleted = Buffer.from('deleted while it was away');
  const { hash } = digestBlob(deleted);
  await cluster.stores.get('a')!.write(deleted);
  await cluster.tombstones.record([hash], 'deleted');
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  const asked: string[] = [];
  const deps = cluster.moveDepsAt('a', {
    writesSettled: async (blobs) => void asked.push(...blobs.map(hashHex)),
  });
  const ending = new AbortController();
  async function* upload() {
    yield Buffer.from('the first of many bytes');
    await new Promise(() => {});
  }
  const uploading = deps.local.write(upload(), { signal: ending.signal });
  for await (const _ of backfillPartition(deps, 0));
  expect(await deps.local.stat([hash])).toEqual([undefined]);
  expect(asked).toEqual([hashHex(hash)]);
  ending.abort();
  await expect(uploading).rejects.toMatchObject({ code: 'canceled' });
  await cluster.close();
});

it('backfills a joining node only once all nodes know about the join', async () => {
  const partition = { replicas: ['b'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names, placement: { bits: 0, partitions: [partition] } });
  const late = Buffer.from('written by a node with an old placement');
  const deps = cluster.moveDepsAt('a', {
    writesSettled: async () => void (await cluster.stores.get('b')!.write(late)),
  });
  for await (const _ of backfillPartition(deps, 0));
  expect(await deps.local.stat([digestBlob(late).hash])).toEqual([{ size: late.length }]);
  await cluster.close();
});

it('fetches small blobs in batches, and falls back to other nodes', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const blobs = Array.from({ length: 50 }, (_, i) => Buffer.from(`small ${i}`));
  const large = Buffer.alloc(storeLimits.packedBlobBytesMax + 1);
  for (const name of ['b', 'c']) for (const bytes of [...blobs, large]) await cluster.stores.get(name)!.write(bytes);
  const deps = cluster.moveDepsAt('a');
  const asked: number[] = [];
  const readMany: typeof deps.readMany = async (nodeId, digests) => {
    asked.push(digests.length);
    return (await deps.readMany(nodeId, digests)).with(7, undefined);
  };
  for await (const _ of backfillPartition({ ...deps, readMany }, 0));
  expect(asked).toEqual([50]);
  const all = [...blobs, large];
  const stats = await deps.local.stat(all.map((bytes) => digestBlob(bytes).hash));
  expect(stats).toEqual(all.map(({ length }) => ({ size: length })));
  await cluster.close();
});

it('pushes the pre-existing blobs of a joining node to the replicas', async () => {
  const partition = { replicas: ['b', 'c'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names, placement: { bits: 0, partitions: [partition] } });
  const [bytes, shared] = [Buffer.from('old'), Buffer.from('old, and a part')];
  for (const each of [bytes, shared]) await cluster.stores.get('a')!.write(each);
  for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(shared, { collectable: true });
  await backfill(cluster, { hasPreexistingBlobs: () => true });
  const hashes = [bytes, shared].map((each) => digestBlob(each).hash);
  for (const each of cluster.stores.values()) {
    expect(await each.stat(hashes, { intent: 'keep' })).toEqual([{ size: bytes.length }, { size: shared.length }]);
  }
  await cluster.close();
});

it('stops immediately, even while it is throttled', async () => {
  const partition = { replicas: ['b', 'c'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names, placement: { bits: 0, partitions: [partition] } });
  for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(Buffer.from('lacking'));
  const stopping = new AbortController();
  const throttle = () => {
    stopping.abort();
    return new Promise<void>(() => {});
  };
  const filling = backfillPartition({ ...cluster.moveDepsAt('a'), throttle }, 0, stopping.signal).next();
  await expect(filling).rejects.toMatchObject({ code: 'canceled' });
  await cluster.close();
});

it('starts again if a node became a replica during the comparison', async () => {
  const cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: roundPlacement(names, 3, 0) });
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  const deps = cluster.moveDepsAt('a');
  const begin = async (during: () => void) => {
    const keyRecords = { ...deps.keyRecords, backfill: async () => during() };
    const filling = backfillPartition({ ...deps, keyRecords }, 0);
    for (;;) {
      const { done, value } = await filling.next();
      if (done) return value;
    }
  };
  const moved = { replicas: ['d', 'a', 'b'], joining: [], leaving: ['c'] };
  const move = () => {
    cluster.placement = { bits: 0, partitions: [moved] };
  };
  expect(await begin(move)).toBeUndefined();
  expect(await cluster.readBehind()).toEqual(['a/0']);
  expect(await begin(() => {})).toBeDefined();
  expect(await cluster.readBehind()).toEqual([]);
  await cluster.close();
});

it('keeps a blob without a tombstone that a majority lacks, and marks the others as stale', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const { digest } = await cluster.stores.get('a')!.write(Buffer.from('the last copy'));
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  const [stat] = await (await backfill(cluster)).stat([digest.hash]);
  expect([stat !== undefined, await cluster.readBehind()]).toEqual([true, ['b/0', 'c/0']]);
  await cluster.close();
});

it('fetches a blob that was deleted and stored again, although one of its two holders was rolled back unnoticed', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const bytes = Buffer.from('stored twice');
  const { hash } = digestBlob(bytes);
  const store = cluster.storeAt('b');
  await store.delete([hash]);
  cluster.down.add('a');
  await store.write(bytes);
  cluster.down.delete('a');
  await cluster.stores.get('c')!.delete([hash]);
  await cluster.readBehind();
  expect(await (await backfill(cluster)).stat([hash])).toEqual([{ size: bytes.length }]);
  expect(await cluster.readBehind()).toEqual(['c/0']);
  await cluster.close();
});

it('reports a blob that it keeps despite a tombstone, and no other', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const [late, other] = [Buffer.from('stalled write'), Buffer.from('never deleted')];
  const { hash } = digestBlob(late);
  await cluster.storeAt('b').delete([hash]);
  for (const bytes of [late, other]) await cluster.stores.get('a')!.write(bytes);
  const kept: string[] = [];
  const deps: MoveDeps = {
    ...cluster.moveDepsAt('a'),
    trustsCopy: () => true,
    onKeptDespiteTombstone: (each) => kept.push(hashHex(each)),
  };
  for await (const _ of backfillPartition(deps, 0));
  expect(await deps.local.stat([hash])).toEqual([{ size: late.length }]);
  expect(kept).toEqual([hashHex(hash)]);
  await cluster.close();
});

it('keeps the last copy of a blob that was stored again, although it has become stale since', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const bytes = Buffer.from('stored twice');
  const { hash } = digestBlob(bytes);
  const store = cluster.storeAt('a');
  await store.delete([hash]);
  cluster.down.add('b');
  await store.write(bytes);
  cluster.down.delete('b');
  await cluster.stores.get('c')!.delete([hash]);
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  expect(await (await backfill(cluster)).stat([hash])).toEqual([{ size: bytes.length }]);
  await cluster.close();
});

it.each([
  { name: 'as a stale replica', replicas: ['a', 'b', 'c'], joining: [] },
  { name: 'as a new one, from the only current replica', replicas: ['lost', 'b', 'c'], joining: ['a'] },
])('catches up while another replica is down, $name', async ({ replicas, joining }) => {
  const cluster = await MemoryCluster.open({
    names,
    placement: { bits: 0, partitions: [{ replicas, joining, leaving: [] }] },
  });
  const { digest } = await cluster.stores.get('b')!.write(Buffer.from('missed'));
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  for (const name of ['lost', 'c']) cluster.down.add(name);
  expect(await (await backfill(cluster)).stat([digest.hash])).toEqual([{ size: digest.size }]);
  expect(await cluster.readBehind()).toEqual([]);
  await cluster.close();
});

it('does not rely on a single replica that the metadata has just marked as stale', async () => {
  const partition = { replicas: ['b', 'c', 'd'], joining: ['a'], leaving: [] };
  const cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, partitions: [partition] } });
  for (const name of ['c', 'd']) cluster.down.add(name);
  await cluster.staleMarks.mark(() => [{ nodeId: 'b', partition: 0 }]);
  await expect(backfill(cluster)).rejects.toMatchObject({ code: 'unavailable' });
  await cluster.close();
});

it('repairs a stale replica at full speed while a rebalance is throttled', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const bytes = Buffer.from('lacking');
  for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
  const throttle = () => Promise.reject(new Error('a repair was throttled'));
  for await (const _ of backfillPartition({ ...cluster.moveDepsAt('a'), throttle }, 0));
  expect(await cluster.stores.get('a')!.stat([digestBlob(bytes).hash])).toEqual([{ size: bytes.length }]);
  await cluster.close();
});

it('drops a blob whose delete overtook its transfer, also if the rest of the batch fails', async () => {
  const cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  const deleted = Buffer.from('deleted');
  const { hash, size } = digestBlob(deleted);
  const sources = ['b', 'c'].map((name) => cluster.stores.get(name)!);
  for (const source of sources) for (const bytes of [deleted, Buffer.from('unreadable')]) await source.write(bytes);
  const deps = cluster.moveDepsAt('a');
  deps.readMany = async (_, digests) => {
    await deps.local.delete([hash]);
    for (const source of sources) source.open = () => Promise.reject(new CairnError('unavailable', 'no response'));
    return digests.map((digest) => (digest.size === size ? deleted : undefined));
  };
  await expect(backfillPartition(deps, 0).next()).rejects.toMatchObject({ code: 'unavailable' });
  expect(await deps.local.stat([hash])).toEqual([undefined]);
  await cluster.close();
});
