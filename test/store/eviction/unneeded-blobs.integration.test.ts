// What leases and later uses mean for the blobs of removed keys.

import { expect, it } from 'vitest';
import { type Digest, toDigest } from '../../../src/base/digest.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { UnneededBlobs } from '../../../src/store/eviction/unneeded-blobs.js';
import { keepSeconds, type TestCache, withCache } from '../../support/build-caches/small-cache.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { seededRandom } from '../../support/simulation/random.js';

/** Holds 13 of the blobs below. */
const bytesMax = 4 * 2 ** 20;

function actionsOn({ store, evictor, settle, pass }: TestCache) {
  const random = seededRandom(1);
  pass(keepSeconds + 1);
  return {
    async write(count: number, isValue?: true) {
      const digests: Digest[] = [];
      while (digests.length < count) {
        digests.push((await store.write(random.bytes(300_000), { isValue })).digest);
        pass(1);
        await settle();
      }
      return digests;
    },
    async removeKeyOf(blobs: readonly Digest[]) {
      for (const blob of blobs) evictor.unneeded.suspect([blob], blob.hash);
      await evictor.unneeded.check(async () => {});
    },
    lease: ({ hash }: Digest) => store.stat([hash], { intent: 'keep' }),
    has: async (blobs: readonly Digest[]) => (await store.stat(blobs.map(({ hash }) => hash))).map(Boolean),
  };
}

it('breaks the lease of an upload first, but not that of a later check, before or after the removal', () =>
  withCache({ bytesMax, breaksLeases: true }, async (cache) => {
    const { write, removeKeyOf, lease, has } = actionsOn(cache);
    const values = await write(6, true);
    const outputs = await write(3);
    cache.pass(2);
    await lease(outputs[0]!);
    await removeKeyOf(outputs);
    await lease(outputs[1]!);
    await write(5);
    expect(await has(outputs)).toEqual([true, true, false]);
    expect(await has(values)).not.toContain(false);
    await write(2);
    expect(await has(outputs)).toEqual([true, true, false]);
    expect(await has(values)).toContain(false);
  }));

it('breaks the lease of a blob without a key before any other lease', () =>
  withCache({ bytesMax, breaksLeases: true }, async (cache) => {
    const { write, removeKeyOf, lease, has } = actionsOn(cache);
    const [older, outputs] = [await write(9), await write(2)];
    cache.pass(2);
    for (const output of outputs) await lease(output);
    await removeKeyOf(outputs);
    await write(4);
    expect(await has([...older, ...outputs])).toEqual([...older.map(() => true), false, false]);
  }));

it('waits for every lease in a cache that breaks none, and then evicts the blob first', () =>
  withCache({ bytesMax }, async (cache) => {
    const { write, removeKeyOf, has } = actionsOn(cache);
    const values = await write(10, true);
    const outputs = await write(1);
    await removeKeyOf(outputs);
    await write(4, true);
    const left = await has(values);
    expect([left.includes(false), await has(outputs)]).toEqual([true, [true]]);
    cache.pass(keepSeconds);
    await write(1, true);
    expect([await has(values), await has(outputs)]).toEqual([left, [false]]);
  }));

it('keeps the lease of an output that is much older than the removed result', () =>
  withCache({ bytesMax, breaksLeases: true }, async (cache) => {
    const { write, lease } = actionsOn(cache);
    const [old] = await write(1);
    cache.pass(gcLimits.resultAfterOutputSecondsMax + 1);
    const [recent] = await write(1);
    cache.pass(2);
    for (const output of [old!, recent!]) await lease(output);
    const [result] = await write(1);
    const { unneeded } = cache.evictor;
    unneeded.suspect([old!, recent!], result!.hash);
    await unneeded.check(async () => {});
    expect([old!, recent!].map(({ hash }) => unneeded.isReliedOn(hash))).toEqual([true, false]);
  }));

it("never asks other servers about a blob with the cutoff of a later removal, which would hide that blob's use", () =>
  withCache({ bytesMax, breaksLeases: true }, async (cache) => {
    const { write, removeKeyOf } = actionsOn(cache);
    await removeKeyOf(await write(2));
    cache.pass(20);
    await removeKeyOf(await write(1));
    expect(cache.evictor.unneeded.next(bytesMax, false)).toHaveLength(2);
  }));

it('forgets the smaller blobs beyond its limit, and confirms none after a failed check', async () => {
  lowerLimits(gcLimits, { unneededBlobsCountMax: 3 });
  const unneeded = new UnneededBlobs(new Leases(shareLeases(0)));
  const blobs = [4, 1, 3, 2].map((size) => toDigest(digestBlob(Uint8Array.of(size)).hash, size));
  unneeded.suspect(blobs, blobs[0]!.hash);
  await expect(unneeded.check(() => Promise.reject(new Error('unreadable')))).rejects.toThrow();
  expect(unneeded.hasAny(true)).toBe(false);
  await unneeded.check(async () => {});
  expect(unneeded.next(100, true).map(({ size }) => size)).toEqual([4, 3]);
});
