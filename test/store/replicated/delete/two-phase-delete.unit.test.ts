// The two-phase delete, step by step.

import { afterEach, expect, it } from 'vitest';
import { type BlobHash, hashKey } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { clusterLimits } from '../../../../src/base/limits/cluster.js';
import { Leases, shareLeases } from '../../../../src/store/eviction/leases.js';
import { holdersOf, TwoPhaseDeletes } from '../../../../src/store/replicated/delete/two-phase-delete.js';
import { InFlightChanges } from '../../../../src/store/replicated/quorum/in-flight-changes.js';
import type { DeleteParticipant } from '../../../../src/store/replicated/replica/delete-participant.js';
import { LocalReplica } from '../../../../src/store/replicated/replica/local-replica.js';
import { pendingDeleteWaitMilliseconds } from '../../../../src/store/replicated/replica/pending-deletes.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const names = ['a', 'b', 'c'];
const bytes = Buffer.from('a part');

let cluster: MemoryCluster;
afterEach(() => cluster.close());

/** Three nodes that have the collectable blob. */
async function begin({ heldAt }: { readonly heldAt?: string } = {}) {
  const clock = new ManualClock();
  cluster = await MemoryCluster.open({ names, clock, placement: roundPlacement(names, 3, 0) });
  const { staleMarks, placement, silent } = cluster;
  const nodes = new Map<string, LocalReplica>();
  const leases = new Leases(shareLeases(60, undefined, { breaksLeases: true }));
  for (const name of names) {
    const onDeleteLost = (blobs: readonly BlobHash[]) => staleMarks.mark(() => holdersOf(placement, blobs));
    const local = new LocalReplica({
      store: cluster.stores.get(name)!,
      map: cluster.mapAt(name),
      clock,
      onDeleteLost,
      leases,
    });
    nodes.set(name, local);
  }
  const nodeOf = (name: string): DeleteParticipant => {
    const local = nodes.get(name)!;
    const reached = <T>(call: () => Promise<T>) => {
      if (silent.has(name)) throw new CairnError('unavailable', `${name} does not respond`);
      return call();
    };
    return {
      prepare: async (...transaction) => reached(() => local.prepare(...transaction)),
      commit: async (...transaction) => reached(() => local.commit(...transaction)),
      findHeld: async (blobs) => reached(async () => (name === heldAt ? [...blobs] : [])),
    };
  };
  const deletes = new TwoPhaseDeletes({
    map: cluster.mapAt('a'),
    staleMarks,
    clock,
    random: seededRandom(1),
    nodeOf,
    tombstones: cluster.tombstones,
    changes: new InFlightChanges(),
    clientNodes: async () => names.filter((name) => !cluster.down.has(name)),
  });
  let hash: BlobHash | undefined;
  for (const local of nodes.values()) hash = (await local.write(bytes, { collectable: true })).digest.hash;
  const collectable = hash!;
  const holders = async () => {
    const found = [];
    for (const [name, local] of nodes) if ((await local.stat([collectable]))[0] !== undefined) found.push(name);
    return found;
  };
  return { clock, nodes, deletes, collectable, holders };
}

it('deletes a collectable blob on all nodes', async () => {
  const { deletes, collectable, holders } = await begin();
  const { blobs, commit } = await deletes.prepare([collectable], 'unneeded');
  expect(blobs).toEqual([collectable]);
  expect(await holders()).toEqual(names);
  expect((await commit(blobs)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual([]);
  expect(await cluster.readBehind()).toEqual([]);
});

it('skips a blob that a client of any node holds', async () => {
  const { deletes, collectable, holders } = await begin({ heldAt: 'c' });
  const { blobs, commit } = await deletes.prepare([collectable], 'unneeded');
  expect([blobs, (await commit(blobs)).deleted]).toEqual([[], []]);
  expect(await holders()).toEqual(names);
});

it('skips a blob that is standalone on one node', async () => {
  const { nodes, deletes, collectable } = await begin();
  await nodes.get('c')!.write(bytes);
  expect((await deletes.prepare([collectable], 'unneeded')).blobs).toEqual([]);
});

it('marks a replica stale that misses the delete', async () => {
  const { deletes, collectable, holders } = await begin();
  cluster.down.add('c');
  cluster.silent.add('c');
  const { blobs, commit } = await deletes.prepare([collectable], 'unneeded');
  expect((await commit(blobs)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual(['c']);
  expect(await cluster.readBehind()).toEqual(['c/0']);
});

it('deletes nothing while a node with clients does not respond', async () => {
  const { deletes, collectable, nodes } = await begin();
  cluster.silent.add('c');
  await expect(deletes.prepare([collectable], 'unneeded')).rejects.toMatchObject({ code: 'unavailable' });
  expect(await nodes.get('a')!.stat([collectable], { intent: 'hold' })).toEqual([{ size: bytes.length }]);
});

it('refuses an explicit delete without a quorum, and leaves nothing prepared', async () => {
  const { deletes, collectable, nodes, holders } = await begin();
  for (const name of ['b', 'c']) cluster.silent.add(name);
  const { blobs, refused, commit } = await deletes.prepare([collectable], 'ordered');
  expect([blobs, refused?.get(hashKey(collectable))?.code]).toEqual([[], 'too_few_replicas']);
  await commit([]);
  expect(await nodes.get('a')!.stat([collectable], { intent: 'hold' })).toEqual([{ size: bytes.length }]);
  expect(await holders()).toEqual(names);
  expect(await cluster.readBehind()).toEqual([]);
});

it('knows in advance which blobs cannot be deleted', async () => {
  const { deletes, collectable } = await begin();
  const code = () => deletes.refusals([collectable]).get(hashKey(collectable))?.code;
  expect(code()).toBe(undefined);
  cluster.down.add('c');
  expect(code()).toBe(undefined);
  cluster.withPreexistingBlobs.add('c');
  expect(code()).toBe('unavailable');
  cluster.down.add('b');
  expect(code()).toBe('too_few_replicas');
  cluster.down.clear();
  cluster.cutOff.add('a');
  expect(code()).toBe('unavailable');
});

it('also deletes on a node that is no replica but may have the blob from before it joined', async () => {
  const { deletes, collectable, holders } = await begin();
  cluster.placement = { bits: 0, partitions: [{ replicas: ['a', 'b'], joining: [], leaving: [] }] };
  cluster.withPreexistingBlobs.add('c');
  const { blobs, commit } = await deletes.prepare([collectable], 'ordered');
  expect((await commit(blobs)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual([]);
});

it('marks all replicas stale when the commit has no quorum', async () => {
  const { deletes, collectable, holders } = await begin();
  const { blobs, commit } = await deletes.prepare([collectable], 'unneeded');
  for (const name of ['b', 'c']) cluster.silent.add(name);
  expect((await commit(blobs)).deleted).toEqual([]);
  expect(await holders()).toEqual(['b', 'c']);
  expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
});

it('aborts the delete of a blob that is written before the commit', async () => {
  const { nodes, deletes, collectable, holders } = await begin();
  const { blobs, commit } = await deletes.prepare([collectable], 'unneeded');
  for (const local of nodes.values())
    await local.write(bytes, { expect: { hash: collectable, size: bytes.length }, collectable: true });
  expect((await commit(blobs)).deleted).toEqual([]);
  expect(await holders()).toEqual(names);
  expect(await cluster.readBehind()).toEqual([]);
});

it('makes a lookup that relies on a prepared blob wait for the outcome', async () => {
  const { nodes, deletes, collectable } = await begin();
  const order: string[] = [];
  const { commit } = await deletes.prepare([collectable], 'unneeded');
  const asking = nodes
    .get('b')!
    .stat([collectable], { intent: 'hold' })
    .then(([stat]) => order.push(stat === undefined ? 'missing' : 'there'));
  await new Promise(setImmediate);
  order.push('aborted');
  await commit([]);
  await asking;
  expect(order).toEqual(['aborted', 'there']);
});

it('aborts a transaction that times out, and marks the replicas stale', async () => {
  const { clock, nodes, deletes, collectable } = await begin();
  const { commit } = await deletes.prepare([collectable], 'unneeded');
  const isThere = async () => {
    const asking = nodes.get('a')!.stat([collectable], { intent: 'hold' });
    await new Promise(setImmediate);
    clock.advance(pendingDeleteWaitMilliseconds);
    return (await asking)[0] !== undefined;
  };
  expect(await isThere()).toBe(false);
  clock.advance(clusterLimits.pendingDeleteMilliseconds);
  await expect.poll(isThere).toBe(true);
  expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
  expect((await commit([collectable])).deleted).toEqual([]);
});

it('evicts, but does not collect, while a node that counts as online cannot vote', async () => {
  const { nodes, deletes, collectable, holders } = await begin();
  cluster.silent.add('c');
  await expect(deletes.prepare([collectable], 'unneeded')).rejects.toMatchObject({ code: 'unavailable' });
  for (const local of nodes.values()) await local.write(bytes);
  const { blobs, commit } = await deletes.prepare([collectable], { unusedSeconds: -100 });
  await commit(blobs);
  expect(await holders()).toEqual(['c']);
});
