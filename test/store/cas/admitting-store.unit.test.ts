// The admission step: what it refuses, and how much of the source it has read by then.

import { describe, expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { AdmittingStore } from '../../../src/store/cas/admitting-store.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const mib = 2 ** 20;

/** The source has `count` MiB, each of which takes its space on the disk. */
function setUp({ capacityBytes = 100 * mib, freeBytes = 100 * mib, quotaBytes = 100 * mib }, count: number) {
  const read = { count: 0, isClosed: false };
  async function* pieces() {
    try {
      for (; read.count < count; read.count++) yield new Uint8Array(mib);
    } finally {
      read.isClosed = true;
    }
  }
  const diskSpace = vi.fn(async () => ({ totalBytes: 100 * mib, freeBytes: freeBytes - read.count * mib }));
  const store = new AdmittingStore(new MemoryStore(), () => ({ capacityBytes, diskSpace }));
  return { store, read, diskSpace, source: pieces(), quota: { namespace: 'web', quotaBytes } };
}

describe.each([
  { name: 'cache', bounds: { capacityBytes: 6 * mib }, code: 'too_large' },
  { name: 'quota', bounds: { quotaBytes: 6 * mib }, code: 'no_space' },
  { name: 'free disk', bounds: { freeBytes: 6 * mib }, code: 'no_space' },
])('a blob above the $name', ({ bounds, code }) => {
  it('is refused unread if it declares its size', async () => {
    const { store, source, quota, read } = setUp(bounds, 8);
    await expect(store.write(source, { size: 8 * mib, quota })).rejects.toMatchObject({ code });
    expect(read.count).toBe(0);
  });

  it('is otherwise stopped at the bound', async () => {
    const { store, source, quota, read } = setUp(bounds, 8);
    await expect(store.write(source, { quota })).rejects.toMatchObject({ code });
    expect(read.count).toBeLessThanOrEqual(6);
    await expect.poll(() => read.isClosed).toBe(true);
  });

  it('is accepted if it is already stored', async () => {
    const { store, source, quota } = setUp(bounds, 8);
    const { digest } = await store.write(new Uint8Array(8 * mib));
    expect(await store.write(source, { expect: digest, quota })).toMatchObject({ existed: true });
  });
});

it.each([
  { name: 'an edit whose new chunks fit the disk', bounds: { freeBytes: 6 * mib }, newBytes: mib, code: 'ok' },
  { name: 'an edit whose new chunks do not', bounds: { freeBytes: 6 * mib }, newBytes: 7 * mib, code: 'no_space' },
  { name: 'an edit above the quota', bounds: { quotaBytes: 6 * mib }, newBytes: mib, code: 'no_space' },
  { name: 'a splice above the quota', bounds: { quotaBytes: 6 * mib }, newBytes: undefined, code: 'ok' },
])('the result for $name is $code', async ({ bounds, newBytes, code }) => {
  const { store, source, quota } = setUp(bounds, 8);
  const written = store.write(source, { size: 8 * mib, quota, asChunks: { newBytes, write: vi.fn() } });
  expect(await written.then(() => 'ok', errorCode)).toBe(code);
});

it.each([
  { newBytes: 15 * mib, code: 'ok' },
  { newBytes: 60 * mib, code: 'no_space' },
])('an edit of $newBytes new bytes counts the space that compaction can free: $code', async ({ newBytes, code }) => {
  const { source, diskSpace } = setUp({ freeBytes: 10 * mib }, 64);
  const reclaimer = { capacityBytes: async () => 50 * mib, makeFree: async () => {} };
  const space = { capacityBytes: undefined, diskSpace, compacts: true, reclaimer };
  const store = new AdmittingStore(new MemoryStore(), () => space);
  const written = store.write(source, { size: 64 * mib, asChunks: { newBytes, write: vi.fn() } });
  expect(await written.then(() => 'ok', errorCode)).toBe(code);
});

it.each([mib, undefined])(
  'a small blob of the size %s fits exactly, without a measurement of the disk',
  async (size) => {
    const { store, source, quota, diskSpace } = setUp({ capacityBytes: mib, quotaBytes: mib }, 1);
    expect((await store.write(source, { size, quota })).digest).toEqual(digestBlob(new Uint8Array(mib)));
    expect(diskSpace).not.toHaveBeenCalled();
  },
);

it('a cache evicts for an upload only as its bytes arrive', async () => {
  let freeBytes = 6 * mib;
  let receivedBytes = 0;
  const evictions: { receivedBytes: number; freedBytes: number }[] = [];
  const reclaimer = {
    capacityBytes: async () => 50 * mib,
    async makeFree(bytes: number) {
      evictions.push({ receivedBytes, freedBytes: bytes - freeBytes });
      freeBytes = bytes;
    },
  };
  const diskSpace = async () => ({ totalBytes: 100 * mib, freeBytes });
  const store = new AdmittingStore(new MemoryStore(), () => ({ capacityBytes: undefined, diskSpace, reclaimer }));
  async function* interrupted() {
    for (; receivedBytes < 10 * mib; receivedBytes += mib, freeBytes -= mib) yield new Uint8Array(mib);
    throw new Error('the client has left');
  }
  await expect(store.write(interrupted(), { size: 51 * mib })).rejects.toMatchObject({ code: 'no_space' });
  expect(evictions).toEqual([]);
  await expect(store.write(interrupted(), { size: 50 * mib })).rejects.toThrow('the client has left');
  expect(evictions).toEqual([
    { receivedBytes: 0, freedBytes: 3 * mib },
    { receivedBytes: 5 * mib, freedBytes: 5 * mib },
  ]);
});
