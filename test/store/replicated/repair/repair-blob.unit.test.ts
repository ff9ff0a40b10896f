// One good replica is enough to repair all others.

import { afterEach, expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import type { BlobHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import type { BlobHandle, BlobSource, WriteOptions, WriteResult } from '../../../../src/base/store/blob-store.js';
import { ForwardingStore } from '../../../../src/base/store/forwarding-store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { NodeStores } from '../../../../src/store/replicated/peers/node-stores.js';
import { repairBlob } from '../../../../src/store/replicated/repair/repair-blob.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

/** A store whose blob is damaged until it is written again. */
class DamagedStore extends ForwardingStore {
  isDamaged = false;

  override async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    const handle = await super.open(hash);
    if (handle === undefined || !this.isDamaged) return handle;
    const read = async () => {
      throw new CairnError('corrupt', 'bits fell over');
    };
    return { digest: handle.digest, localPath: undefined, read, close: () => handle.close() };
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const result = await super.write(source, options);
    this.isDamaged = false;
    return result;
  }
}

const names = ['a', 'b', 'c'];
const bytes = Buffer.from('in three places');
const { hash } = digestBlob(bytes);
const { signal } = new AbortController();

let cluster: MemoryCluster;
afterEach(() => cluster.close());

async function openCluster(): Promise<(silent?: string) => ReturnType<typeof repairBlob>> {
  const openStore = () => new DamagedStore(new MemoryStore());
  cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0), openStore });
  return (silent) => {
    const of = (nodeId: string) => {
      if (nodeId === silent) throw new CairnError('unavailable', 'no response');
      return cluster.stores.get(nodeId)!;
    };
    const nodes = new NodeStores({ of, clock: systemClock });
    return repairBlob({ map: cluster.mapAt('a'), nodes, staleMarks: cluster.staleMarks }, hash, signal);
  };
}

const storeOf = (name: string) => cluster.stores.get(name) as DamagedStore;

async function isKept(): Promise<(boolean | undefined)[]> {
  const stats = names.map(async (name) => {
    const [there] = await storeOf(name).stat([hash]);
    const [kept] = await storeOf(name).stat([hash], { intent: 'keep' });
    return there && kept !== undefined;
  });
  return Promise.all(stats);
}

it.each([true, undefined] as const)(
  'missing and damaged replicas are rewritten from the last good one (collectable: %s)',
  async (collectable) => {
    const repair = await openCluster();
    for (const name of ['b', 'c']) await storeOf(name).write(bytes, { collectable });
    storeOf('c').isDamaged = true;
    expect(await repair()).toEqual({ isIntact: true, mendedCopies: 2 });
    expect(storeOf('c').isDamaged).toBe(false);
    expect(await isKept()).toEqual(names.map(() => collectable === undefined));
    expect(await repair()).toEqual({ isIntact: true, mendedCopies: 0 });
  },
);

it.each([
  { standalone: 'b', collectable: 'c' },
  { standalone: 'c', collectable: 'b' },
])(
  'a repaired replica is standalone if that on $standalone is, although that on $collectable is not',
  async ({ standalone, collectable }) => {
    const repair = await openCluster();
    await storeOf(standalone).write(bytes);
    await storeOf(collectable).write(bytes, { collectable: true });
    expect(await repair()).toEqual({ isIntact: true, mendedCopies: 1 });
    expect((await isKept())[0]).toBe(true);
  },
);

it('a blob is lost when no replica is intact', async () => {
  const repair = await openCluster();
  await storeOf('b').write(bytes);
  storeOf('b').isDamaged = true;
  expect(await repair()).toEqual({ isIntact: false, mendedCopies: 0 });
  expect(await isKept()).toEqual([undefined, true, undefined]);
});

it('a node that accepts no writes is marked stale, and an unresponsive one is skipped', async () => {
  const repair = await openCluster();
  await storeOf('b').write(bytes);
  await storeOf('c').close();
  storeOf('a').write = async () => {
    throw new CairnError('no_space', 'the disk is full');
  };
  expect(await repair('c')).toEqual({ isIntact: true, mendedCopies: 0 });
  expect(await cluster.readBehind()).toEqual(['a/0']);
});

it('a blob that is deleted during the repair is not resurrected', async () => {
  const repair = await openCluster();
  await storeOf('b').write(bytes);
  const { write } = DamagedStore.prototype;
  storeOf('a').write = async (...blob) => {
    const result = await write.apply(storeOf('a'), blob);
    await storeOf('b').delete([hash]);
    return result;
  };
  await repair();
  expect(await isKept()).toEqual([undefined, undefined, undefined]);
});
