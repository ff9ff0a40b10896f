// What a client sees while a replica is busy, slow or stalled. All times are simulated.

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Semaphore } from '../../../src/base/async/semaphore.js';
import { sleep } from '../../../src/base/clock.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { lagBackoffMilliseconds, lateBytesMax } from '../../../src/store/replicated/peers/replica-lag.js';
import { MemoryCluster, roundPlacement } from '../../support/cluster/memory-cluster.js';
import { DelayedStore } from '../../support/stores/delayed-store.js';
import { TurnClock } from '../../support/time/turn-clock.js';

const names = ['a', 'b', 'c'];
let clock: TurnClock;
let cluster: MemoryCluster;
let store: BlobStore;

beforeEach(async () => {
  clock = new TurnClock(10);
  cluster = await MemoryCluster.open({ names, clock, placement: roundPlacement(names, 3, 0) });
  store = cluster.storeAt('a');
});
afterEach(async () => {
  await cluster.close();
  clock.stop();
});

function delay(name: string, write: (bytes: number) => Promise<unknown>, read?: () => Promise<unknown>): void {
  cluster.stores.set(name, new DelayedStore(cluster.stores.get(name)!, { write, read }));
}

let blobsCount = 0;
function newBlob(size = 70_000) {
  const bytes = Buffer.alloc(size, `${blobsCount++} `);
  return { bytes, digest: digestBlob(bytes) };
}

function writeStream({ bytes, digest } = newBlob(), pieceBytes = bytes.length) {
  async function* pieces() {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes);
  }
  return store.write(pieces(), { expect: digest });
}

const inMemory = [
  { name: 'bytes', write: (blob = newBlob()) => store.write(blob.bytes) },
  { name: 'a batch', write: async (blob = newBlob()) => (await store.writeMany([blob]))[0] },
];

describe.each([...inMemory, { name: 'a stream', write: writeStream }])('a write of $name', ({ write }) => {
  it('waits for a replica that pauses now and then, also after a read has given up on it', async () => {
    const pause = () => sleep(clock, 1500);
    delay('c', pause, pause);
    for (let round = 0; round < 4; round++) {
      await store.open(newBlob().digest.hash);
      expect(await write()).toMatchObject({ copies: 3 });
      await sleep(clock, 8000);
    }
    expect(await cluster.readBehind()).toEqual([]);
  });

  it('waits for the busiest replica, which has the queue of all clients', async () => {
    for (const name of names) {
      const disk = new Semaphore(1);
      delay(name, (bytes) => disk.run(() => sleep(clock, bytes / (name === 'c' ? 700 : 1400))));
    }
    const client = async (_: unknown, at: number) => {
      await sleep(clock, 50 * at);
      for (let round = 0; round < 8; round++) await write();
    };
    await Promise.all(Array.from({ length: 16 }, client));
    expect(await cluster.readBehind()).toEqual([]);
  });

  it('stops waiting for a replica that is always slow, until it recovers', async () => {
    let milliseconds = 1500;
    delay('c', () => sleep(clock, milliseconds));
    const began = clock.monotonic();
    for (let round = 0; round < 40; round++) await write();
    expect(clock.monotonic() - began).toBeLessThan(8 * milliseconds);
    expect(await cluster.readBehind()).toEqual(['c/0']);
    milliseconds = 0;
    await sleep(clock, 2 * lagBackoffMilliseconds.most);
    expect(await write()).toMatchObject({ copies: 3 });
  });

  it('succeeds on the other replicas while the local disk stalls', async () => {
    const stall = Promise.withResolvers<void>();
    delay('a', () => stall.promise);
    expect(await write()).toMatchObject({ copies: 2 });
    expect(await cluster.readBehind()).toEqual(['a/0']);
    stall.resolve();
  });

  it('waits for slow replicas that the quorum needs', async () => {
    for (const name of ['b', 'c']) delay(name, () => sleep(clock, 6000));
    expect(await write()).toMatchObject({ copies: 3 });
  });
});

it('keeps most of its pace if a slow link delays only the large writes', async () => {
  for (const name of names) delay(name, () => sleep(clock, 50));
  const writesInAMinute = async () => {
    const end = clock.monotonic() + 60_000;
    let count = 0;
    const client = async () => {
      while (clock.monotonic() < end) await store.writeMany([newBlob(++count % 50 === 0 ? 8000 : 10)]);
    };
    await Promise.all([client(), client(), client(), client()]);
    return count;
  };
  const usual = await writesInAMinute();
  delay('c', async (bytes) => bytes > 1000 && sleep(clock, 5000));
  expect(await writesInAMinute()).toBeGreaterThan(0.7 * usual);
});

it('gives up on a write that hangs while later ones overtake it', async () => {
  for (const name of names) delay(name, () => sleep(clock, 50));
  delay('c', async (bytes) => bytes > 1000 && sleep(clock, 8000));
  const large = store.writeMany([newBlob()]);
  await sleep(clock, 100);
  for (let round = 0; round < 150; round++) await store.writeMany([newBlob(10)]);
  expect(await large).toMatchObject([{ copies: 2 }]);
});

it('drops a replica that delays every piece of a stream a little', async () => {
  delay('c', () => sleep(clock, 100));
  expect(await writeStream(newBlob(), 1000)).toMatchObject({ copies: 2 });
});

describe.each(inMemory)('a late write of $name', ({ write }) => {
  async function writeLate(size: number) {
    const [stall, blob] = [Promise.withResolvers<void>(), newBlob(size)];
    delay('c', () => stall.promise);
    await write(blob);
    return async () => {
      stall.resolve();
      await sleep(clock, 1000);
      return (await cluster.stores.get('c')!.stat([blob.digest.hash]))[0];
    };
  }

  it('finishes, and renews its mark, since a delete may have overtaken it', async () => {
    const finish = await writeLate(70_000);
    const replica = { nodeId: 'c', partition: 0 };
    await cluster.staleMarks.beginBackfill(replica, 'id');
    await cluster.staleMarks.endBackfill(replica, 'id', false);
    expect(await finish()).toBeDefined();
    expect(await cluster.readBehind()).toEqual(['c/0']);
  });

  it('is canceled if it exceeds the budget', async () => {
    const finish = await writeLate(lateBytesMax);
    expect(await finish()).toBeUndefined();
  });
});

it.each([
  { name: 'the only replica', replicas: ['b'] },
  { name: 'one replica while another hangs', replicas: ['b', 'c', 'a'] },
])('a read waits for $name', async ({ replicas }) => {
  const { bytes, digest } = newBlob();
  cluster.placement = roundPlacement(replicas, replicas.length, 0);
  cluster.hanging.add('c');
  await cluster.stores.get('b')!.write(bytes);
  const pause = () => sleep(clock, 2000);
  delay('b', pause, pause);
  expect(await cluster.storeAt('d').stat([digest.hash])).toEqual([{ size: digest.size }]);
  const handle = await cluster.storeAt('d').open(digest.hash);
  expect(handle?.digest).toEqual(digest);
  await handle?.close();
});
