// How nodes agree on what is deleted, one step at a time.

import { afterEach, expect, it } from 'vitest';
import { type BlobHash, hashKey } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { limits } from '../../../../src/base/limits.js';
import { holdersOf, TwoPhaseDeletes } from '../../../../src/store/replicated/delete/two-phase-delete.js';
import { ChangesUnderWay } from '../../../../src/store/replicated/quorum/in-flight-changes.js';
import type { DeleteParticipant } from '../../../../src/store/replicated/replica/delete-participant.js';
import { LocalReplica } from '../../../../src/store/replicated/replica/local-replica.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryCluster, roundPlacement } from '../../../support/memory-cluster.js';
import { seededRandom } from '../../../support/random.js';

const names = ['a', 'b', 'c'];
const bytes = Buffer.from('a part');

let cluster: MemoryCluster;
afterEach(() => cluster.close());

/** Three nodes that have the part. */
async function begin({ heldAt }: { readonly heldAt?: string } = {}) {
  const clock = new ManualClock();
  cluster = await MemoryCluster.open({ names, clock, placement: roundPlacement(names, 3, 0) });
  const { behind, placement, silent } = cluster;
  const nodes = new Map<string, LocalReplica>();
  for (const name of names) {
    const onDeleteLost = (parts: readonly BlobHash[]) => behind.note(() => holdersOf(placement, parts));
    const own = new LocalReplica({ store: cluster.stores.get(name)!, map: cluster.mapAt(name), clock, onDeleteLost });
    nodes.set(name, own);
  }
  const nodeOf = (name: string): DeleteParticipant => {
    const own = nodes.get(name)!;
    const reached = <T>(call: () => Promise<T>) => {
      if (silent.has(name)) throw new CairnError('unavailable', `${name} does not answer`);
      return call();
    };
    return {
      condemn: async (...sweep) => reached(() => own.condemn(...sweep)),
      endSweep: async (...sweep) => reached(() => own.endSweep(...sweep)),
      findHeld: async (parts) => reached(async () => (name === heldAt ? [...parts] : [])),
    };
  };
  const sweeps = new TwoPhaseDeletes({
    ...{ map: cluster.mapAt('a'), behind, clock, random: seededRandom(1), nodeOf },
    ...{ tombstones: cluster.tombstones, changes: new ChangesUnderWay() },
    clientNodes: async () => names.filter((name) => !cluster.down.has(name)),
  });
  let hash: BlobHash | undefined;
  for (const own of nodes.values()) hash = (await own.write(bytes, { collectable: true })).digest.hash;
  const collectable = hash!;
  const holders = async () => {
    const found = [];
    for (const [name, own] of nodes) if ((await own.stat([collectable]))[0] !== undefined) found.push(name);
    return found;
  };
  return { clock, nodes, sweeps, collectable, holders };
}

it('deletes a part on all nodes', async () => {
  const { sweeps, collectable, holders } = await begin();
  const { blobs: parts, end } = await sweeps.condemn([collectable], 'unneeded');
  expect(parts).toEqual([collectable]);
  expect(await holders()).toEqual(names);
  expect((await end(parts)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual([]);
  expect(await cluster.readBehind()).toEqual([]);
});

it('leaves alone what a client of any node holds', async () => {
  const { sweeps, collectable, holders } = await begin({ heldAt: 'c' });
  const { blobs: parts, end } = await sweeps.condemn([collectable], 'unneeded');
  expect([parts, (await end(parts)).deleted]).toEqual([[], []]);
  expect(await holders()).toEqual(names);
});

it('leaves alone what one node keeps for its own sake', async () => {
  const { nodes, sweeps, collectable } = await begin();
  await nodes.get('c')!.write(bytes);
  expect((await sweeps.condemn([collectable], 'unneeded')).blobs).toEqual([]);
});

it('notes who has missed a deletion', async () => {
  const { sweeps, collectable, holders } = await begin();
  cluster.down.add('c');
  cluster.silent.add('c');
  const { blobs: parts, end } = await sweeps.condemn([collectable], 'unneeded');
  expect((await end(parts)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual(['c']);
  expect(await cluster.readBehind()).toEqual(['c/0']);
});

it('deletes nothing while somebody who has clients does not answer', async () => {
  const { sweeps, collectable, nodes } = await begin();
  cluster.silent.add('c');
  await expect(sweeps.condemn([collectable], 'unneeded')).rejects.toMatchObject({ code: 'unavailable' });
  expect(await nodes.get('a')!.stat([collectable], { intent: 'hold' })).toEqual([{ size: bytes.length }]);
});

it('refuses an order that too few nodes can carry out, and leaves nothing behind', async () => {
  const { sweeps, collectable, nodes, holders } = await begin();
  for (const name of ['b', 'c']) cluster.silent.add(name);
  const { blobs, refused, end } = await sweeps.condemn([collectable], 'ordered');
  expect([blobs, refused?.get(hashKey(collectable))?.code]).toEqual([[], 'too_few_replicas']);
  await end([]);
  expect(await nodes.get('a')!.stat([collectable], { intent: 'hold' })).toEqual([{ size: bytes.length }]);
  expect(await holders()).toEqual(names);
  expect(await cluster.readBehind()).toEqual([]);
});

it('knows beforehand what cannot be deleted', async () => {
  const { sweeps, collectable } = await begin();
  const code = () => sweeps.refusals([collectable]).get(hashKey(collectable))?.code;
  expect(code()).toBe(undefined);
  cluster.down.add('c');
  expect(code()).toBe(undefined);
  cluster.withOldBlobs.add('c');
  expect(code()).toBe('unavailable');
  cluster.down.add('b');
  expect(code()).toBe('too_few_replicas');
  cluster.down.clear();
  cluster.cutOff.add('a');
  expect(code()).toBe('unavailable');
});

it('has a node delete that is no place of the blob, but may have it from before', async () => {
  const { sweeps, collectable, holders } = await begin();
  cluster.placement = { bits: 0, groups: [{ replicas: ['a', 'b'], joining: [], leaving: [] }] };
  cluster.withOldBlobs.add('c');
  const { blobs, end } = await sweeps.condemn([collectable], 'ordered');
  expect((await end(blobs)).deleted).toEqual([collectable]);
  expect(await holders()).toEqual([]);
});

it('has everybody compare when most have not deleted theirs', async () => {
  const { sweeps, collectable, holders } = await begin();
  const { blobs: parts, end } = await sweeps.condemn([collectable], 'unneeded');
  for (const name of ['b', 'c']) cluster.silent.add(name);
  expect((await end(parts)).deleted).toEqual([]);
  expect(await holders()).toEqual(['b', 'c']);
  expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
});

it('spares what is stored again before the end', async () => {
  const { nodes, sweeps, collectable, holders } = await begin();
  const { blobs: parts, end } = await sweeps.condemn([collectable], 'unneeded');
  for (const own of nodes.values())
    await own.write(bytes, { expect: { hash: collectable, size: bytes.length }, collectable: true });
  expect((await end(parts)).deleted).toEqual([]);
  expect(await holders()).toEqual(names);
  expect(await cluster.readBehind()).toEqual([]);
});

it('has who would rely on a part wait for the outcome', async () => {
  const { nodes, sweeps, collectable } = await begin();
  const order: string[] = [];
  const { end } = await sweeps.condemn([collectable], 'unneeded');
  const asking = nodes
    .get('b')!
    .stat([collectable], { intent: 'hold' })
    .then(([stat]) => order.push(stat === undefined ? 'missing' : 'there'));
  await new Promise(setImmediate);
  order.push('spared');
  await end([]);
  await asking;
  expect(order).toEqual(['spared', 'there']);
});

it('gives parts back when nothing is heard of the sweep, and has their nodes compare', async () => {
  const { clock, nodes, sweeps, collectable } = await begin();
  const { end } = await sweeps.condemn([collectable], 'unneeded');
  const isThere = async () => {
    const asking = nodes.get('a')!.stat([collectable], { intent: 'hold' });
    await new Promise(setImmediate);
    clock.advance(limits.pendingDeleteWaitMilliseconds);
    return (await asking)[0] !== undefined;
  };
  expect(await isThere()).toBe(false);
  clock.advance(limits.pendingDeleteMilliseconds);
  await expect.poll(isThere).toBe(true);
  expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
  expect((await end([collectable])).deleted).toEqual([]);
});
