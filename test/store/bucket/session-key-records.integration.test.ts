// A bucket's key records are visible on all its servers, and are not blobs.

import { afterAll, beforeAll, expect, it } from 'vitest';
import { sleep } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { refusingKv } from '../../../src/meta/refusing-kv.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import { bucketPackObjectsCountMin } from '../../../src/store/bucket/maintenance/pack-queues.js';
import { BucketNodes, withTurningNodes } from '../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';

const text = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString();
const keyOf = (name: string) => digestBlob(Buffer.from(`key of ${name}`)).hash;
const keyRecord = (name: string, content: string) => ({ key: keyOf(name), bytes: Buffer.from(content) });
const read = async ({ keyRecords }: BucketStore, ...names: string[]) =>
  (await keyRecords.read(names.map(keyOf))).map(text);

let nodes: BucketNodes;
beforeAll(async () => {
  nodes = await BucketNodes.open();
});
afterAll(() => nodes.close());

it('have their last written value on every server, even after packing', async () => {
  const [one, two] = [await nodes.start({ maintenanceIntervalMilliseconds: 10 }), await nodes.start()];
  const events: number[] = [];
  two.keyRecords.onWritten(({ size }) => events.push(size));
  await one.keyRecords.write([keyRecord('a', 'first'), keyRecord('b', 'b')]);
  expect(await read(two, 'a', 'b', 'c')).toEqual(['first', 'b', undefined]);
  await two.keyRecords.write([keyRecord('a', 'second')]);
  await one.keyRecords.keep([keyRecord('a', 'third'), keyRecord('c', 'c')]);
  await expect.poll(() => events).toEqual([5, 1, 6, 1]);
  for (let i = 0; i < bucketPackObjectsCountMin; i++) await one.keyRecords.write([keyRecord('often', `${i}`)]);
  await expect.poll(() => [...nodes.objects.keys()].some((name) => /\/p\d/.test(name))).toBe(true);
  const last = `${bucketPackObjectsCountMin - 1}`;
  for (const store of [one, two, await nodes.start()]) {
    await expect.poll(() => read(store, 'a', 'b', 'c', 'often')).toEqual(['second', 'b', 'c', last]);
    expect(store.keyRecords.count).toBe(4);
    expect((await store.keyRecords.list(undefined, 10)).map(({ bytes }) => text(bytes)).sort()).toEqual(
      ['second', 'b', 'c', last].sort(),
    );
  }
});

it('are fetched from the bucket together without a key index', async () => {
  const apart = await BucketNodes.open();
  const writer = await apart.start();
  for (const name of ['a', 'b']) await writer.keyRecords.write([keyRecord(name, name)]);
  const objects = new MemoryObjectStore(apart.objects);
  const reader = await apart.start({ objects, keyBlocks: undefined });
  const get = objects.get.bind(objects);
  let meet = () => {};
  const haveMet = new Promise<void>((resolve) => {
    meet = resolve;
  });
  let count = 0;
  objects.get = async (...call) => {
    if (++count === 2) meet();
    await haveMet;
    return get(...call);
  };
  expect(await read(reader, 'a', 'b')).toEqual(['a', 'b']);
  await apart.close();
});

it('are invisible to blob operations', async () => {
  const store = await nodes.start();
  await store.keyRecords.write([keyRecord('no blob', 'a value')]);
  const key = keyOf('no blob');
  expect(await store.stat([key])).toEqual([undefined]);
  expect(await store.open(key)).toBeUndefined();
  expect(await store.delete([key])).toEqual([false]);
  expect(await store.list({ limit: 10 })).toEqual([]);
  const other = Buffer.from('other bytes');
  await expect(store.write(other, { expect: { hash: key } })).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect(await read(store, 'no blob')).toEqual(['a value']);
});

it('are missed by a lookup ten seconds after their server was cut off from the metadata', () =>
  withTurningNodes(async (apart, clock) => {
    let failure: CairnError | undefined;
    const store = await apart.start({ kv: refusingKv(apart.kv, () => failure) });
    await store.keyRecords.write([keyRecord('a', 'a')]);
    const lookUp = async () => text((await store.keyRecords.read([keyOf('a')], { missesIfCutOff: true }))[0]);
    failure = new CairnError('unavailable', 'cut off');
    expect(await lookUp()).toBe('a');
    await sleep(clock, 10_000);
    expect(await lookUp()).toBeUndefined();
    // An alias never changes, and is read without the option.
    expect(await read(store, 'a')).toEqual(['a']);
    failure = undefined;
    expect(await lookUp()).toBe('a');
  }));
