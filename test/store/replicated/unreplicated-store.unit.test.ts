// Writes and deletes that are in flight when replication begins.

import { afterEach, beforeEach, expect, it } from 'vitest';
import { storeLimits } from '../../../src/base/limits/store.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { UnreplicatedStore } from '../../../src/store/replicated/unreplicated-store.js';
import { MemoryCluster, roundPlacement } from '../../support/cluster/memory-cluster.js';

const names = ['a', 'b', 'c'];
const bytes = Buffer.alloc(storeLimits.packedBlobBytesMax + 1, 'a long upload');
const { hash } = digestBlob(bytes);

let cluster: MemoryCluster;
let isReplicated: boolean;
let store: BlobStore;

beforeEach(async () => {
  cluster = await MemoryCluster.open({ names, placement: roundPlacement(names, 3, 0) });
  isReplicated = false;
  const others = cluster.storeAt('a');
  store = new UnreplicatedStore({ store: cluster.stores.get('a')!, isReplicated: () => isReplicated, others });
});
afterEach(() => cluster.close());

async function holders(): Promise<string[]> {
  const found = [];
  for (const [name, each] of cluster.stores) if ((await each.stat([hash]))[0] !== undefined) found.push(name);
  return found;
}

/** An upload during which replication begins. */
async function* upload() {
  yield bytes.subarray(0, 1000);
  isReplicated = true;
  yield bytes.subarray(1000);
}

it.each([
  { name: 'a stream', write: () => store.write(upload()) },
  { name: 'a stream with a digest', write: () => store.write(upload(), { expect: digestBlob(bytes) }) },
  {
    name: 'a batch',
    async write() {
      const writing = store.writeMany([{ digest: digestBlob(bytes), bytes }]);
      isReplicated = true;
      return (await writing)[0];
    },
  },
])('replicates $name before it acknowledges the write', async ({ write }) => {
  expect(await write()).toMatchObject({ existed: false, copies: 3 });
  expect(await holders()).toEqual(names);
});

it('reports a blob as new although the replicas fetched it before the acknowledgement', async () => {
  for (const name of ['b', 'c']) await cluster.stores.get(name)!.write(bytes);
  expect(await store.write(upload())).toMatchObject({ existed: false, copies: 3 });
});

it('does not replicate a canceled write', async () => {
  const leaving = new AbortController();
  for (const name of ['b', 'c']) cluster.hanging.add(name);
  const writing = store.write(upload(), { signal: leaving.signal });
  await expect.poll(holders).toEqual(['a']);
  leaving.abort();
  await expect(writing).rejects.toMatchObject({ code: 'canceled' });
});

it('writes and deletes only locally before replication begins', async () => {
  expect(await store.write(bytes)).toMatchObject({ existed: false });
  expect(await holders()).toEqual(['a']);
  expect(await store.delete([hash])).toEqual([true]);
  expect(await holders()).toEqual([]);
});

it('deletes the replicas that were created during the delete', async () => {
  await store.write(bytes);
  await cluster.stores.get('b')!.write(bytes);
  const deleting = store.delete([hash]);
  isReplicated = true;
  expect(await deleting).toEqual([true]);
  expect(await holders()).toEqual([]);
});
