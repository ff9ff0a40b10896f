// What a client of the cluster sees while nodes are away. The promises of every store: `test/conformance`.

import { afterEach, describe, expect, it } from 'vitest';
import type { BlobHandle, BlobStore } from '../../../src/base/blob-store.js';
import { CairnError } from '../../../src/base/errors.js';
import { limits } from '../../../src/base/limits.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { codeOf } from '../../conformance/blob-store-kit.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryCluster, roundPlacement } from '../../support/memory-cluster.js';

const names = ['a', 'b', 'c'];
const bytes = Buffer.from('in three places');
const { hash } = digestBlob(bytes);

let cluster: MemoryCluster;
afterEach(() => cluster.close());

async function openCluster(): Promise<BlobStore> {
  cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  return cluster.storeAt('a');
}

async function holders(): Promise<string[]> {
  const found = [];
  for (const [name, store] of cluster.stores) if ((await store.stat([hash]))[0] !== undefined) found.push(name);
  return found;
}

async function* stream(...pieces: readonly Uint8Array[]) {
  yield* pieces;
}

/** Has something happen right before it is noted who has missed a write. */
function noteAfter(event: () => unknown): void {
  const { behind } = cluster;
  const note = behind.note.bind(behind);
  behind.note = async (missed) => {
    behind.note = note;
    await event();
    await note(missed);
  };
}

/** Every way in which a blob can come. */
const ways: readonly { readonly name: string; readonly write: (store: BlobStore) => Promise<unknown> }[] = [
  { name: 'bytes', write: (store) => store.write(bytes) },
  { name: 'a stream with a digest', write: (store) => store.write(stream(bytes), { expect: digestBlob(bytes) }) },
  { name: 'a stream with a hash', write: (store) => store.write(stream(bytes), { expect: { hash } }) },
  { name: 'a stream without one', write: (store) => store.write(stream(bytes)) },
  {
    name: 'one of many',
    write: async (store) => (await store.writeMany([{ digest: digestBlob(bytes), bytes }]))[0],
  },
];

describe('a write', () => {
  it('is on all nodes, and says on how many', async () => {
    const store = await openCluster();
    expect(await store.write(bytes)).toMatchObject({ existed: false, copies: 3 });
    expect(await holders()).toEqual(names);
    expect(await cluster.readBehind()).toEqual([]);
  });

  it.each(ways)('of $name succeeds without a minority, which is noted as behind', async ({ write }) => {
    const store = await openCluster();
    cluster.silent.add('c');
    expect(await write(store)).toMatchObject({ copies: 2 });
    expect(await holders()).toEqual(['a', 'b']);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it.each(ways)('of $name goes on to who became a replica without it', async ({ write }) => {
    const store = await openCluster();
    cluster.placement = { bits: 0, groups: [{ replicas: ['a'], joining: ['b'], leaving: [] }] };
    cluster.silent.add('b');
    noteAfter(() => {
      cluster.placement = { bits: 0, groups: [{ replicas: ['b', 'a'], joining: [], leaving: [] }] };
      cluster.silent.clear();
    });
    expect(await write(store)).toMatchObject({ copies: 2 });
    expect(await holders()).toEqual(['a', 'b']);
  });

  // One with a hash is asked about first, and the event would come with that question.
  const unasked = ways.filter(({ name }) => name !== 'a stream with a hash');
  it.each(unasked)('of $name is new, also where it is repeated and then finds its own copies', async ({ write }) => {
    const store = await openCluster();
    cluster.placement = { bits: 0, groups: [{ replicas: ['a'], joining: [], leaving: [] }] };
    noteAfter(async () => {
      for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
      cluster.placement = { bits: 0, groups: [{ replicas: names, joining: [], leaving: [] }] };
    });
    expect(await write(store)).toMatchObject({ existed: false, copies: 3 });
  });

  it.each([
    { name: 'bytes', write: (store: BlobStore, blob: Uint8Array) => store.write(blob) },
    {
      name: 'one of many',
      write: async (store: BlobStore, blob: Uint8Array) =>
        (await store.writeMany([{ digest: digestBlob(blob), bytes: blob }]))[0],
    },
  ])('of $name finds the node that is back when the next one goes', async ({ write }) => {
    const store = await openCluster();
    cluster.silent.add('c');
    await write(store, bytes);
    cluster.silent.delete('c');
    cluster.silent.add('b');
    expect(await write(store, Buffer.from('others'))).toMatchObject({ copies: 2 });
  });

  it.each([
    { why: 'all nodes are in maintenance', code: 'no_node', away: 'inMaintenance', nodes: names },
    { why: 'a majority is known to be down', code: 'too_few_replicas', away: 'down', nodes: ['b', 'c'] },
    { why: 'a majority does not answer', code: 'replication_failed', away: 'silent', nodes: ['b', 'c'] },
    { why: 'the node is cut off from the metadata', code: 'unavailable', away: 'cutOff', nodes: ['a'] },
  ] as const)('fails with $code when $why', async ({ code, away, nodes }) => {
    const store = await openCluster();
    for (const name of nodes) cluster[away].add(name);
    expect(await codeOf(store.write(bytes))).toBe(code);
  });

  it('waits for as many copies as are wanted, and says what is missing', async () => {
    const store = await openCluster();
    const others = Buffer.from('wanted on three');
    expect(await store.write(bytes, { copiesMin: 3 })).toMatchObject({ existed: false, copies: 3 });
    expect(await store.write(others, { copiesMin: 1 })).toMatchObject({ copies: 3 });
    cluster.down.add('c');
    expect(await codeOf(store.write(Buffer.from('too many'), { copiesMin: 3 }))).toBe('too_few_replicas');
    cluster.down.clear();
    expect(await codeOf(store.write(bytes, { copiesMin: 4 }))).toBe('failed_precondition');
    expect(await codeOf(store.stat([hash], { copiesMin: 4 }))).toBe('failed_precondition');
  });

  it.each([
    { name: 'bytes', write: (store: BlobStore) => store.write(bytes, { copiesMin: 3 }) },
    {
      name: 'one of many',
      write: async (store: BlobStore) => {
        const [answer] = await store.writeMany([{ digest: digestBlob(bytes), bytes }], { copiesMin: 3 });
        if (answer instanceof CairnError) throw answer;
        return answer;
      },
    },
  ])('of $name that fails for want of copies leaves nothing that is relied on and not noted', async ({ write }) => {
    const store = await openCluster();
    cluster.silent.add('c');
    expect(await codeOf(write(store))).toBe('replication_failed');
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
    expect(await cluster.readBehind()).toEqual(['c/0']);
    expect(await store.stat([hash], { copiesMin: 3 })).toEqual([undefined]);
    cluster.silent.delete('c');
    expect(await write(store)).toMatchObject({ copies: 3 });
    expect(await store.stat([hash], { copiesMin: 3 })).toEqual([{ size: bytes.length }]);
  });

  it('tells what all nodes say of the bytes, and what the source says', async () => {
    const store = await openCluster();
    for (const expected of [{ hash }, digestBlob(bytes)]) {
      const others = stream(Buffer.from('in three pieces'));
      expect(await codeOf(store.write(others, { expect: expected }))).toBe('digest_mismatch');
    }
    const failing = async function* () {
      yield bytes;
      throw new CairnError('out_of_range', 'the source has moved');
    };
    expect(await codeOf(store.write(failing(), { expect: digestBlob(bytes) }))).toBe('out_of_range');
    expect(await holders()).toEqual([]);
  });
});

/** Starts with 0 or 1, as a bit: the group that it belongs to when there are two. */
function blobOf(group: 0 | 1): Uint8Array {
  for (let i = 0; ; i++) {
    const found = Buffer.from(`blob ${i}`);
    if (digestBlob(found).hash[0]! >> 7 === group) return found;
  }
}

it('answers writes without waiting for those that go to nodes which hang', async () => {
  const groups = ['bcd', 'abc'].map((nodes) => ({ replicas: [...nodes], joining: [], leaving: [] }));
  cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 1, groups } });
  const store = cluster.storeAt('a');
  for (const name of ['c', 'd']) cluster.hanging.add(name);
  let isAnswered = false;
  void store.write(blobOf(0)).finally(() => {
    isAnswered = true;
  });
  expect(await store.write(blobOf(1))).toMatchObject({ copies: 2 });
  expect(isAnswered).toBe(false);
});

describe('a question', () => {
  it('about a blob that only a minority has is answered for readers, and not for those who rely on it', async () => {
    const store = await openCluster();
    await cluster.stores.get('b')!.write(bytes);
    expect(await store.stat([hash])).toEqual([{ size: bytes.length }]);
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
  });

  it('notes who has missed a blob before that is relied on, as its writer may not have come to it', async () => {
    const store = await openCluster();
    for (const name of ['a', 'b']) await cluster.stores.get(name)!.write(bytes);
    cluster.cutOff.add('a');
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
    cluster.cutOff.clear();
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('about a blob is not relied on when most nodes that keep it by now have yet to get it', async () => {
    const store = await openCluster();
    cluster.placement = { bits: 0, groups: [{ replicas: ['a'], joining: ['b'], leaving: [] }] };
    cluster.silent.add('b');
    await store.write(bytes);
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
    noteAfter(() => {
      cluster.placement = { bits: 0, groups: [{ replicas: ['b', 'a'], joining: [], leaving: [] }] };
    });
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
  });

  it('does not wait for a node that hangs, nor does a deletion', async () => {
    const store = await openCluster();
    const unknown = digestBlob(Buffer.from('nowhere')).hash;
    await store.write(bytes);
    cluster.hanging.add('c');
    expect(await store.stat([hash, unknown])).toEqual([{ size: bytes.length }, undefined]);
    expect(await store.stat([hash, unknown], { intent: 'keep' })).toEqual([{ size: bytes.length }, undefined]);
    expect(await store.delete([hash])).toEqual([true]);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('waits once for a node that hangs, and then does without', async () => {
    const clock = new ManualClock();
    cluster = await MemoryCluster.open({ names, clock, placement: roundPlacement(names, 3, 0) });
    const store = cluster.storeAt('a');
    cluster.hanging.add('c');
    const first = store.open(hash);
    await expect.poll(() => clock.waiting).toBe(1);
    clock.advance(limits.replicaTimeoutMilliseconds.least);
    expect(await first).toBeUndefined();
    expect(await store.open(hash)).toBeUndefined();
    expect(await store.stat([hash])).toEqual([undefined]);
    cluster.down.add('c');
    clock.advance(limits.nodeRestMilliseconds.most);
    expect(await store.open(hash)).toBeUndefined();
    expect(await store.delete([hash])).toEqual([false]);
  });

  it('is never answered with a guess', async () => {
    const store = await openCluster();
    cluster.silent.add('c');
    expect(await store.stat([hash])).toEqual([undefined]);
    expect(await store.open(hash)).toBeUndefined();
    cluster.silent.add('b');
    expect(await codeOf(store.stat([hash]))).toBe('unavailable');
    expect(await codeOf(store.open(hash))).toBe('unavailable');
  });
});

describe('a reader', () => {
  it('does not notice that a node is lost in the middle', async () => {
    const store = await openCluster();
    for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
    const handle = (await store.open(hash)) as BlobHandle;
    expect(Buffer.from(await handle.read({ start: 0, end: 8 })).toString()).toBe('in three');
    cluster.silent.add('b');
    expect(Buffer.from(await handle.read({ start: 8, end: 15 })).toString()).toBe(' places');
    await handle.close();
  });
});

it('reads elsewhere when the nearest node hangs', async () => {
  cluster = await MemoryCluster.open({ names: ['a', 'b', 'c', 'd'], placement: roundPlacement(['b', 'c', 'd'], 3, 0) });
  const store = cluster.storeAt('a');
  await store.write(bytes);
  cluster.hanging.add('b');
  const handle = await store.open(hash);
  expect(await handle?.read({ start: 0, end: bytes.length })).toEqual(new Uint8Array(bytes));
  await handle?.close();
});

describe('a deletion', () => {
  it('is noted for nodes that are away', async () => {
    const store = await openCluster();
    await store.write(bytes);
    cluster.silent.add('c');
    expect(await store.delete([hash])).toEqual([true]);
    expect(await holders()).toEqual(['c']);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('has all nodes compare when most have not heard of it', async () => {
    const store = await openCluster();
    await store.write(bytes);
    for (const name of ['b', 'c']) cluster.silent.add(name);
    expect(await codeOf(store.delete([hash]))).toBe('too_few_replicas');
    expect(await holders()).toEqual(['b', 'c']);
    expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
  });

  it('fails without a majority, and deletes nothing when that is known before', async () => {
    const store = await openCluster();
    await store.write(bytes);
    for (const name of ['b', 'c']) cluster.down.add(name);
    expect(await codeOf(store.delete([hash]))).toBe('too_few_replicas');
    expect(await holders()).toEqual(names);
  });

  it('needs every node that could bring the blob back, as long as that has old ones', async () => {
    const store = await openCluster();
    await store.write(bytes);
    cluster.withOldBlobs.add('c');
    cluster.down.add('c');
    expect(await codeOf(store.delete([hash], { force: true }))).toBe('unavailable');
    expect(await holders()).toEqual(names);
    cluster.withOldBlobs.delete('c');
    expect(await store.delete([hash], { force: true })).toEqual([true]);
  });
});

it('lists blobs without a lost node that others have replaced, unless that brought some along', async () => {
  const groups = [{ replicas: names, joining: [], leaving: ['d'] }];
  cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, groups } });
  const store = cluster.storeAt('a');
  await store.write(bytes);
  for (const nodes of [cluster.down, cluster.silent]) nodes.add('d');
  expect(await store.list({ limit: 10 })).toEqual([digestBlob(bytes)]);
  cluster.withOldBlobs.add('d');
  expect(await codeOf(store.list({ limit: 10 }))).toBe('unavailable');
});

it('knows what is absent without lost nodes, once others have all that these had', async () => {
  const lost = ['d', 'e'];
  const groups = [{ replicas: names, joining: [], leaving: lost }];
  cluster = await MemoryCluster.open({ names: [...names, ...lost], placement: { bits: 0, groups } });
  const store = cluster.storeAt('a');
  for (const nodeId of lost) for (const nodes of [cluster.down, cluster.silent]) nodes.add(nodeId);
  const outcomes = () =>
    Promise.all([store.stat([hash]), store.open(hash), store.list({ limit: 1 })].map((each) => codeOf(each)));
  expect(await outcomes()).toEqual(['unavailable', 'unavailable', 'unavailable']);
  await cluster.behind.note(() => lost.map((nodeId) => ({ nodeId, group: 0 })));
  await cluster.readBehind();
  expect(await outcomes()).toEqual(['ok', 'ok', 'ok']);
  for (const nodeId of lost) cluster.withOldBlobs.add(nodeId);
  expect(await outcomes()).toEqual(['unavailable', 'unavailable', 'unavailable']);
});

it('lists what a failed write has left on some nodes for whoever cleans up', async () => {
  const store = await openCluster();
  await cluster.stores.get('c')!.write(bytes);
  expect(await store.list({ limit: 1 })).toEqual([]);
  const withStrays = { limit: 1, everywhere: true } as const;
  expect(await store.list(withStrays)).toEqual([digestBlob(bytes)]);
  for (const nodeId of ['a', 'b']) cluster.silent.add(nodeId);
  expect(await store.list(withStrays)).toEqual([digestBlob(bytes)]);
});

it('estimates how much there is without a node that is away', async () => {
  const store = await openCluster();
  await store.write(bytes);
  for (const nodes of [cluster.down, cluster.hanging]) nodes.add('c');
  expect(await store.usage()).toEqual({ blobs: 1, bytes: bytes.length });
});

it('waits for writes of the blobs that it is asked about, and for no others', async () => {
  await openCluster();
  const store = cluster.storeAt('a');
  let goOn = () => {};
  const stalled = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  const large = new Uint8Array(limits.packedBlobBytesMax + 1);
  async function* upload() {
    yield large.subarray(0, 5);
    await stalled;
    yield large.subarray(5);
  }
  const writing = store.write(upload(), { expect: digestBlob(large) });
  await new Promise(setImmediate);
  await store.settled([digestBlob(Buffer.from('another')).hash], 0);
  let isSettled = false;
  const settled = store.settled([digestBlob(large).hash], 0).then(() => {
    isSettled = true;
  });
  await new Promise(setImmediate);
  expect(isSettled).toBe(false);
  goOn();
  await Promise.all([writing, settled]);
});

it('says when it has not heard where copies lie', async () => {
  await openCluster();
  expect(await codeOf(cluster.storeAt('a').settled([], 1))).toBe('unavailable');
});
