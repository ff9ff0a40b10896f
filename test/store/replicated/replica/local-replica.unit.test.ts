// How a replica handles a batch of which it can admit only some blobs.

import { expect, it } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import type { NamedBlob } from '../../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { NodeStores } from '../../../../src/store/replicated/peers/node-stores.js';
import type { Placement } from '../../../../src/store/replicated/placement/placement.js';
import { LocalReplica } from '../../../../src/store/replicated/replica/local-replica.js';
import { NodeWrites } from '../../../../src/store/replicated/write/node-writes.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

const blobs = Array.from({ length: 40 }, (_, i): NamedBlob => {
  const bytes = Buffer.from(`blob ${i}`);
  return { digest: digestBlob(bytes), bytes };
});
const isOfSecond = ({ digest }: NamedBlob) => digest.hash[0]! >= 128;
const mine = { replicas: ['a'], joining: [], leaving: [] };
const theirs = { replicas: ['b'], joining: [], leaving: [] };

/** Node `a` of two. By its placement, the second half of the blobs belongs to the other node. */
function open() {
  let placement: Placement = { bits: 1, partitions: [mine, theirs] };
  const listeners = new Set<() => void>();
  const local = new LocalReplica({
    store: new MemoryStore(),
    clock: systemClock,
    onDeleteLost: async () => {},
    map: {
      self: 'a',
      get placement() {
        return placement;
      },
      onChange(listener) {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
    },
  });
  const learn = () => {
    placement = { bits: 1, partitions: [mine, mine] };
    for (const listener of listeners) listener();
  };
  return { local, learn };
}

const codesOf = (results: Awaited<ReturnType<LocalReplica['writeMany']>>) =>
  results.map((result) => (result instanceof CairnError ? result.code : 'stored'));

it('admits all blobs except those of other partitions', async () => {
  const { local } = open();
  const results = await local.writeMany(blobs);
  expect(codesOf(results)).toEqual(blobs.map((blob) => (isOfSecond(blob) ? 'conflict' : 'stored')));
});

it('admits all blobs except those that are being deleted', async () => {
  const { local } = open();
  const [first, ...others] = blobs.filter((blob) => !isOfSecond(blob));
  async function* stalled() {
    yield first!.bytes.subarray(0, 1);
    await new Promise(() => {});
  }
  const ending = new AbortController();
  const writing = local.write(stalled(), { expect: first!.digest, signal: ending.signal });
  await new Promise(setImmediate);
  const dropping = local.drop([first!.digest.hash], { written: new Set() });
  expect(codesOf(await local.writeMany([first!, ...others]))).toEqual(['conflict', ...others.map(() => 'stored')]);
  const waiting = local.writeMany([first!]);
  ending.abort();
  await expect(writing).rejects.toMatchObject({ code: 'canceled' });
  await dropping;
  expect(codesOf(await waiting)).toEqual(['stored']);
});

it('receives deferred blobs separately once it has the new placement', async () => {
  const { local, learn } = open();
  const nodes = new NodeStores({ of: () => local, clock: systemClock });
  const writes = new NodeWrites('b', nodes);
  const [late, early] = [true, false].map((isLate) => {
    const some = blobs.filter((blob) => isOfSecond(blob) === isLate);
    return writes.writeMany('a', some, {});
  });
  expect(codesOf(await early!)).not.toContain('conflict');
  learn();
  expect(codesOf(await late!)).not.toContain('conflict');
});
