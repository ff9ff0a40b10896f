// What a client sees while nodes are unavailable. `test/conformance` covers the contract of every store.

import { afterEach, describe, expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import type { BlobHandle, BlobStore, NamedBlob } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { nodeBackoffMilliseconds } from '../../../src/store/replicated/peers/node-stores.js';
import { replicaTimeoutMilliseconds } from '../../../src/store/replicated/quorum/await-quorum.js';
import { codeOf } from '../../conformance/blob-store-kit.js';
import { MemoryCluster, roundPlacement } from '../../support/cluster/memory-cluster.js';
import { ManualClock } from '../../support/time/manual-clock.js';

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

/** Runs the event just before the next stale marks are written. */
function beforeMarking(event: () => unknown): void {
  const { staleMarks } = cluster;
  const mark = staleMarks.mark.bind(staleMarks);
  staleMarks.mark = async (missed) => {
    staleMarks.mark = mark;
    await event();
    await mark(missed);
  };
}

/** Every way to write a blob. */
const ways: readonly { readonly name: string; readonly write: (store: BlobStore) => Promise<unknown> }[] = [
  { name: 'bytes', write: (store) => store.write(bytes) },
  { name: 'a stream with a digest', write: (store) => store.write(stream(bytes), { expect: digestBlob(bytes) }) },
  { name: 'a stream with a hash', write: (store) => store.write(stream(bytes), { expect: { hash } }) },
  { name: 'a stream without a hash', write: (store) => store.write(stream(bytes)) },
  {
    name: 'a batch',
    write: async (store) => (await store.writeMany([{ digest: digestBlob(bytes), bytes }]))[0],
  },
];

describe('a write', () => {
  it('reaches all replicas, and reports their number', async () => {
    const store = await openCluster();
    expect(await store.write(bytes)).toMatchObject({ existed: false, copies: 3 });
    expect(await holders()).toEqual(names);
    expect(await cluster.readBehind()).toEqual([]);
  });

  it.each(ways)('of $name succeeds without a minority, which is marked stale', async ({ write }) => {
    const store = await openCluster();
    cluster.silent.add('c');
    expect(await write(store)).toMatchObject({ copies: 2 });
    expect(await holders()).toEqual(['a', 'b']);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it.each(ways)('of $name also reaches a node that became a replica meanwhile', async ({ write }) => {
    const store = await openCluster();
    cluster.placement = { bits: 0, partitions: [{ replicas: ['a'], joining: ['b'], leaving: [] }] };
    cluster.silent.add('b');
    beforeMarking(() => {
      cluster.placement = { bits: 0, partitions: [{ replicas: ['b', 'a'], joining: [], leaving: [] }] };
      cluster.silent.clear();
    });
    expect(await write(store)).toMatchObject({ copies: 2 });
    expect(await holders()).toEqual(['a', 'b']);
  });

  // A write with a hash starts with a lookup, which would trigger the event too early.
  const unasked = ways.filter(({ name }) => name !== 'a stream with a hash');
  it.each(unasked)(
    'of $name reports a new blob even if a retry finds the replicas of the first attempt',
    async ({ write }) => {
      const store = await openCluster();
      cluster.placement = { bits: 0, partitions: [{ replicas: ['a'], joining: [], leaving: [] }] };
      beforeMarking(async () => {
        for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
        cluster.placement = { bits: 0, partitions: [{ replicas: names, joining: [], leaving: [] }] };
      });
      expect(await write(store)).toMatchObject({ existed: false, copies: 3 });
    },
  );

  it.each([
    { name: 'bytes', write: (store: BlobStore, blob: Uint8Array) => store.write(blob) },
    {
      name: 'a batch',
      write: async (store: BlobStore, blob: Uint8Array) =>
        (await store.writeMany([{ digest: digestBlob(blob), bytes: blob }]))[0],
    },
  ])('of $name uses a recovered node when another one fails', async ({ write }) => {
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
    { why: 'a majority does not respond', code: 'replication_failed', away: 'silent', nodes: ['b', 'c'] },
    { why: 'the node is cut off from the metadata', code: 'unavailable', away: 'cutOff', nodes: ['a'] },
  ] as const)('fails with $code when $why', async ({ code, away, nodes }) => {
    const store = await openCluster();
    for (const name of nodes) cluster[away].add(name);
    expect(await codeOf(store.write(bytes))).toBe(code);
  });

  it('waits for the requested number of replicas, or reports what is missing', async () => {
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
      name: 'a batch',
      write: async (store: BlobStore) => {
        const [result] = await store.writeMany([{ digest: digestBlob(bytes), bytes }], { copiesMin: 3 });
        if (result instanceof CairnError) throw result;
        return result;
      },
    },
  ])('of $name that has a majority but too few replicas still marks the missing ones stale', async ({ write }) => {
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

  it('returns the error that all replicas agree on, or that of the source', async () => {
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

/** A blob whose hash starts with this bit, which is its partition when there are two. */
function blobOf(partition: 0 | 1): Uint8Array {
  for (let i = 0; ; i++) {
    const found = Buffer.from(`blob ${i}`);
    if (digestBlob(found).hash[0]! >> 7 === partition) return found;
  }
}

it.each(['write', 'writeMany'] as const)(
  'lets a slow replica read the bytes of a %s that has ended',
  async (method) => {
    const store = await openCluster();
    const late: NamedBlob[] = [];
    cluster.stores.get('c')!.writeMany = (blobs) => {
      late.push(...blobs);
      return new Promise(() => {});
    };
    const reused = Buffer.from(bytes);
    await (method === 'write' ? store.write(reused) : store.writeMany([{ digest: digestBlob(bytes), bytes: reused }]));
    reused.fill(0);
    expect(late.map((blob) => Buffer.from(blob.bytes))).toEqual([bytes]);
  },
);

it('acknowledges a write without waiting for other writes to stalled nodes', async () => {
  const partitions = ['bcd', 'abc'].map((nodes) => ({ replicas: [...nodes], joining: [], leaving: [] }));
  cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 1, partitions } });
  const store = cluster.storeAt('a');
  for (const name of ['c', 'd']) cluster.hanging.add(name);
  let isAcknowledged = false;
  void store.write(blobOf(0)).finally(() => {
    isAcknowledged = true;
  });
  expect(await store.write(blobOf(1))).toMatchObject({ copies: 2 });
  expect(isAcknowledged).toBe(false);
});

describe('a lookup', () => {
  it('finds a blob on a minority for readers, but not for callers that rely on it', async () => {
    const store = await openCluster();
    await cluster.stores.get('b')!.write(bytes);
    expect(await store.stat([hash])).toEqual([{ size: bytes.length }]);
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
  });

  it('marks the replicas that lack a blob stale before a caller relies on it', async () => {
    const store = await openCluster();
    for (const name of ['a', 'b']) await cluster.stores.get(name)!.write(bytes);
    cluster.cutOff.add('a');
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
    cluster.cutOff.clear();
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('does not confirm a blob that a majority of its new replicas lacks', async () => {
    const store = await openCluster();
    cluster.placement = { bits: 0, partitions: [{ replicas: ['a'], joining: ['b'], leaving: [] }] };
    cluster.silent.add('b');
    await store.write(bytes);
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
    beforeMarking(() => {
      cluster.placement = { bits: 0, partitions: [{ replicas: ['b', 'a'], joining: [], leaving: [] }] };
    });
    expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
  });

  it('does not wait for a stalled node, and neither does a delete', async () => {
    const store = await openCluster();
    const unknown = digestBlob(Buffer.from('nowhere')).hash;
    await store.write(bytes);
    cluster.hanging.add('c');
    expect(await store.stat([hash, unknown])).toEqual([{ size: bytes.length }, undefined]);
    expect(await store.stat([hash, unknown], { intent: 'keep' })).toEqual([{ size: bytes.length }, undefined]);
    expect(await store.delete([hash])).toEqual([true]);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('waits for a stalled node once, and then skips it', async () => {
    const clock = new ManualClock();
    cluster = await MemoryCluster.open({ names, clock, placement: roundPlacement(names, 3, 0) });
    const store = cluster.storeAt('a');
    cluster.hanging.add('c');
    const first = store.open(hash);
    await expect.poll(() => clock.waiting).toBe(1);
    clock.advance(replicaTimeoutMilliseconds.least);
    expect(await first).toBeUndefined();
    expect(await store.open(hash)).toBeUndefined();
    expect(await store.stat([hash])).toEqual([undefined]);
    cluster.down.add('c');
    clock.advance(nodeBackoffMilliseconds.most);
    expect(await store.open(hash)).toBeUndefined();
    expect(await store.delete([hash])).toEqual([false]);
  });

  it('fails instead of guessing', async () => {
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
  it('does not notice the loss of a node during the read', async () => {
    const store = await openCluster();
    for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
    const handle = (await store.open(hash)) as BlobHandle;
    expect(Buffer.from(await handle.read({ start: 0, end: 8 })).toString()).toBe('in three');
    cluster.silent.add('b');
    expect(Buffer.from(await handle.read({ start: 8, end: 15 })).toString()).toBe(' places');
    await handle.close();
  });
});

it('reads from another replica when the nearest one stalls', async () => {
  cluster = await MemoryCluster.open({ names: ['a', 'b', 'c', 'd'], placement: roundPlacement(['b', 'c', 'd'], 3, 0) });
  const store = cluster.storeAt('a');
  await store.write(bytes);
  cluster.hanging.add('b');
  const handle = await store.open(hash);
  expect(await handle?.read({ start: 0, end: bytes.length })).toEqual(new Uint8Array(bytes));
  await handle?.close();
});

describe('a deletion', () => {
  it('marks offline replicas stale', async () => {
    const store = await openCluster();
    await store.write(bytes);
    cluster.silent.add('c');
    expect(await store.delete([hash])).toEqual([true]);
    expect(await holders()).toEqual(['c']);
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('marks all replicas stale when a majority has missed it', async () => {
    const store = await openCluster();
    await store.write(bytes);
    for (const name of ['b', 'c']) cluster.silent.add(name);
    expect(await codeOf(store.delete([hash]))).toBe('too_few_replicas');
    expect(await holders()).toEqual(['b', 'c']);
    expect(await cluster.readBehind()).toEqual(['a/0', 'b/0', 'c/0']);
  });

  it('fails without a majority, and deletes nothing if that is known in advance', async () => {
    const store = await openCluster();
    await store.write(bytes);
    for (const name of ['b', 'c']) cluster.down.add(name);
    expect(await codeOf(store.delete([hash]))).toBe('too_few_replicas');
    expect(await holders()).toEqual(names);
  });

  it('requires every node with pre-existing blobs', async () => {
    const store = await openCluster();
    await store.write(bytes);
    cluster.withPreexistingBlobs.add('c');
    cluster.down.add('c');
    expect(await codeOf(store.delete([hash], { force: true }))).toBe('unavailable');
    expect(await holders()).toEqual(names);
    cluster.withPreexistingBlobs.delete('c');
    expect(await store.delete([hash], { force: true })).toEqual([true]);
  });
});

it('lists blobs without a lost and replaced node, unless it had pre-existing blobs', async () => {
  const partitions = [{ replicas: names, joining: [], leaving: ['d'] }];
  cluster = await MemoryCluster.open({ names: [...names, 'd'], placement: { bits: 0, partitions } });
  const store = cluster.storeAt('a');
  await store.write(bytes);
  for (const nodes of [cluster.down, cluster.silent]) nodes.add('d');
  expect(await store.list({ limit: 10 })).toEqual([digestBlob(bytes)]);
  cluster.withPreexistingBlobs.add('d');
  expect(await codeOf(store.list({ limit: 10 }))).toBe('unavailable');
});

it('reports a blob absent without lost nodes, once their data is on other nodes', async () => {
  const lost = ['d', 'e'];
  const partitions = [{ replicas: names, joining: [], leaving: lost }];
  cluster = await MemoryCluster.open({ names: [...names, ...lost], placement: { bits: 0, partitions } });
  const store = cluster.storeAt('a');
  for (const nodeId of lost) for (const nodes of [cluster.down, cluster.silent]) nodes.add(nodeId);
  const outcomes = () =>
    Promise.all([store.stat([hash]), store.open(hash), store.list({ limit: 1 })].map((each) => codeOf(each)));
  expect(await outcomes()).toEqual(['unavailable', 'unavailable', 'unavailable']);
  await cluster.staleMarks.mark(() => lost.map((nodeId) => ({ nodeId, partition: 0 })));
  await cluster.readBehind();
  expect(await outcomes()).toEqual(['ok', 'ok', 'ok']);
  for (const nodeId of lost) cluster.withPreexistingBlobs.add(nodeId);
  expect(await outcomes()).toEqual(['unavailable', 'unavailable', 'unavailable']);
});

it('lists for GC the blobs that a failed write left on a minority', async () => {
  const store = await openCluster();
  await cluster.stores.get('c')!.write(bytes);
  expect(await store.list({ limit: 1 })).toEqual([]);
  const withStrays = { limit: 1, everywhere: true } as const;
  expect(await store.list(withStrays)).toEqual([digestBlob(bytes)]);
  for (const nodeId of ['a', 'b']) cluster.silent.add(nodeId);
  expect(await store.list(withStrays)).toEqual([digestBlob(bytes)]);
});

it('estimates usage without an offline node', async () => {
  const store = await openCluster();
  await store.write(bytes);
  for (const nodes of [cluster.down, cluster.hanging]) nodes.add('c');
  expect(await store.usage()).toEqual({ blobs: 1, bytes: bytes.length });
});

it('settled waits only for writes of the given blobs', async () => {
  await openCluster();
  const store = cluster.storeAt('a');
  let resume = () => {};
  const stalled = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const large = new Uint8Array(storeLimits.packedBlobBytesMax + 1);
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
  resume();
  await Promise.all([writing, settled]);
});

it('settled fails if the placement does not arrive', async () => {
  await openCluster();
  expect(await codeOf(cluster.storeAt('a').settled([], 1))).toBe('unavailable');
});

it('reads its own replica synchronously, unless that is stale', async () => {
  const store = await openCluster();
  cluster.stores.get('a')!.readNow = () => 7;
  expect(store.readNow!(hash, new Uint8Array(7))).toBe(7);
  await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  await cluster.readBehind();
  expect(store.readNow!(hash, new Uint8Array(7))).toBeUndefined();
});

it.each([10, 100_000])('reports the digest of a stream of %i bytes, so that its writer can hold it', async (size) => {
  const verified: unknown[] = [];
  const store = await openCluster();
  const { digest } = await store.write(stream(Buffer.alloc(size)), { onVerified: (each) => verified.push(each) });
  expect(verified).toEqual([digest]);
});
