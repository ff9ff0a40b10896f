// Which calls to another node share a request.

import { expect, it, onTestFinished, vi } from 'vitest';
import type { AgentDeps } from '../../src/api/rpc/services/agent-service.js';
import { systemClock } from '../../src/base/clock.js';
import { type BlobHash, toHash } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { clusterLimits } from '../../src/base/limits/cluster.js';
import type { KeyRecord } from '../../src/base/store/key-record-store.js';
import { Peers } from '../../src/client/peers.js';
import { startRpcServer } from '../api/rpc/rpc-server.js';
import { MemoryStore } from '../support/stores/memory-store.js';

const keyOf = (number: number) => toHash(new Uint8Array(32).fill(number));
const movedKey = 255;

async function open() {
  const store = new MemoryStore();
  const readNotes = vi.fn(async (keys: readonly BlobHash[]) => keys.map((key) => key.subarray(0, 1)));
  const mergeNotes = vi.fn(async (records: readonly KeyRecord[]) => {
    if (records.some(({ key }) => key[0] === movedKey)) throw new CairnError('conflict', 'it has moved');
  });
  const agent = { keyRecords: () => ({ readNotes, mergeNotes }) } as unknown as AgentDeps;
  const server = await startRpcServer({ store, agent });
  const peers = new Peers({
    clock: systemClock,
    durability: 'disk',
    token: async () => 'a',
    urlOf: () => server.baseUrl,
  });
  onTestFinished(async () => {
    peers.close();
    await server.stop();
  });
  const merge = (number: number) => peers.agentOf('b').mergeNotes([{ key: keyOf(number), bytes: Uint8Array.of(1) }]);
  return { store, peers, readNotes, mergeNotes, merge };
}

it('sends the lookups of one turn in one call for each kind, although a caller reuses its memory', async () => {
  const { store, peers } = await open();
  const { hash } = (await store.write(Buffer.from('abc'), { collectable: true })).digest;
  const [stat, peer, reused] = [vi.spyOn(store, 'stat'), peers.storeOf('b'), toHash(new Uint8Array(hash))];
  const lookups = [peer.stat([keyOf(1), hash]), peer.stat([hash], { intent: 'keep' }), peer.stat([reused])];
  reused.fill(0);
  expect(await Promise.all(lookups)).toMatchObject([[undefined, { size: 3 }], [undefined], [{ size: 3 }]]);
  expect(stat).toHaveBeenCalledTimes(2);
});

it('reads and writes the key records of one turn in as few calls as fit', async () => {
  const { peers, readNotes, mergeNotes, merge } = await open();
  const numbers = Array.from({ length: clusterLimits.keyRecordsPerCallCountMax + 1 }, (_, at) => at);
  const found = await Promise.all(numbers.map((number) => peers.agentOf('b').readNotes([keyOf(number)])));
  expect(found.map(([record]) => record![0])).toEqual(numbers);
  await Promise.all(numbers.map(merge));
  for (const { mock } of [readNotes, mergeNotes])
    expect(mock.calls.map(([all]) => all.length).sort()).toEqual([1, 128]);
});

it('fails only the write whose partition has moved', async () => {
  const { merge } = await open();
  const outcomes = await Promise.allSettled([1, movedKey].map(merge));
  expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'conflict' } }]);
});
