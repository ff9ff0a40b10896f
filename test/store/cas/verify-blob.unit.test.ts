import { expect, it } from 'vitest';
import type { Digest } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { damagedRanges } from '../../../src/store/cas/verify-blob.js';
import { damage } from '../../fault/damage.js';
import { emptyDisk } from '../../fault/machine.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';

const { blockBytes } = storeLimits;
const small = seededRandom(1).bytes(5000);
const large = seededRandom(2).bytes(storeLimits.readBytesMax + 2.5 * blockBytes);

const open = (disk = emptyDisk(1)) => openStoreIn('/data', { fs: disk.fs, index: disk.index.home() });

it.each([
  { name: 'small', bytes: small, ranges: [{ start: 0, end: 5000 }] },
  { name: 'large', bytes: large, ranges: [{ start: large.length - blockBytes / 2, end: large.length }] },
])('verifies a $name blob, and finds its damaged ranges', async ({ bytes, ranges }) => {
  const disk = emptyDisk(1);
  const store = await open(disk);
  const { digest } = await store.write(bytes);
  let read = 0;
  const count = (length: number) => {
    read += length;
  };
  expect(await store.verify(digest.hash, count)).toBe('whole');
  expect(read).toBe(bytes.length);
  expect([store.damagedCount, await store.listDamaged({ limit: 9 })]).toEqual([0, []]);

  damage(disk, bytes);
  for (let time = 0; time < 2; time++) expect(await store.verify(digest.hash, () => {})).toBe('damaged');
  expect(await store.stat([digest.hash])).toEqual([undefined]);
  expect([store.damagedCount, await store.listDamaged({ limit: 9 })]).toEqual([1, [digest]]);
  expect(await damagedRanges(store, digest)).toEqual(ranges);

  await store.write(bytes);
  expect(await store.verify(digest.hash, () => {})).toBe('whole');
  expect([store.damagedCount, await store.listDamaged({ limit: 9 })]).toEqual([0, []]);
  expect(await store.verify(digestBlob(bytes.subarray(1)).hash, () => {})).toBe('absent');
  await store.close();
});

it('detects bytes that were corrupted before they were checksummed', async () => {
  const disk = emptyDisk(1);
  const store = await open(disk);
  const digest: Digest = digestBlob(small);
  const wrong = small.slice();
  wrong[7]! ^= 1;
  // The main thread trusts the digests that workers send.
  await store.share(() => {}).mainThread.commitMany([{ digest, bytes: wrong }]);
  expect(await store.stat([digest.hash])).toEqual([{ size: small.length }]);
  expect(await store.verify(digest.hash, () => {})).toBe('damaged');
  expect(await store.stat([digest.hash])).toEqual([undefined]);
  expect(await damagedRanges(store, digest)).toEqual([]);
  await store.close();
  const again = await open(disk);
  expect(again.damagedCount).toBe(1);
  await again.delete([digest.hash]);
  expect(again.damagedCount).toBe(0);
  await again.close();
});

it('stops on request, and closes the blob', async () => {
  const store = await open();
  const { digest } = await store.write(large);
  const stop = () => Promise.reject(new Error('stop'));
  await expect(store.verify(digest.hash, stop)).rejects.toThrow('stop');
  expect(await store.delete([digest.hash])).toEqual([true]);
  await store.close();
});
