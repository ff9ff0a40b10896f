import { expect, it, vi } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { digestBlob, hashBytes } from '../../../src/lib/blake3/hasher.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { resetLeases } from '../../../src/store/eviction/saved-leases.js';
import { flag } from '../../../src/store/eviction/use-table.js';
import { shareHolds } from '../../../src/store/gc/holds.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const blob = hashBytes(Buffer.from('a blob'));

it('a thread that stalls while granting a lease never shortens it', () => {
  const leases = new Leases(shareLeases(10));
  const slow = {
    *[Symbol.iterator]() {
      for (let second = 0; second < 5; second++) leases.advanceClock();
      leases.grant([blob]);
      yield blob;
    },
  };
  leases.grant(slow as unknown as BlobHash[]);
  expect(leases.expiryOf(blob)).toBe(5 + 10 + 1);
});

function emptyCache(chainsCount?: number) {
  const leases = new Leases(shareLeases(10, chainsCount));
  resetLeases(leases, 0);
  const base = new MemoryStore();
  return { leases, base, store: new LeasingStore({ store: base, leases, holds: shareHolds(1) }) };
}

function randomHashes(count: number): BlobHash[] {
  const random = seededRandom(1);
  return Array.from({ length: count }, () => random.bytes(32) as BlobHash);
}

it('has exact times at the load of ten million blobs in the largest table', () => {
  const { leases } = emptyCache(2 ** 12);
  const hashes = randomHashes(10_000);
  const want = hashes.map((hash, index) => {
    leases.advanceClock();
    if (index % 2) leases.grant([hash]);
    else leases.touch(hash);
    return [leases.latestExpiry, index % 2 ? leases.latestExpiry : 0];
  });
  expect(hashes.map((hash) => [leases.rankOf(hash), leases.expiryOf(hash)])).toEqual(want);
  expect(leases.renew([blob, ...hashes.slice(5000)]).skipped).toEqual([0]);
  expect(hashes.map((hash) => leases.isActive(hash))).toEqual(hashes.map((_, index) => index >= 5000));
});

it('keeps the leases for which the table is too small', () => {
  const { leases } = emptyCache(2);
  const hashes = randomHashes(100);
  leases.grant(hashes);
  expect(hashes.filter((hash) => !leases.isActive(hash))).toEqual([]);
});

it('repeats a grant that a removal has overlapped', () => {
  const { leases } = emptyCache();
  vi.spyOn(leases.table, 'raise').mockImplementationOnce((entry) => leases.table.remove(entry, entry + 1, () => true));
  leases.grant([blob]);
  expect(leases.isActive(blob)).toBe(true);
});

it('records nothing for absent blobs', async () => {
  const { leases, store } = emptyCache();
  for (const protection of [undefined, 'reader', 'use'] as const)
    await store.stat([blob], { intent: 'keep', protection });
  await store.open(blob);
  store.readNow(blob, new Uint8Array(10));
  expect([leases.table.count, leases.rankOf(blob)]).toEqual([0, 0]);
});

it('records a synchronous read of a range as a use', () => {
  const { leases, base, store } = emptyCache();
  const bytes = Buffer.from('a blob');
  Object.assign(base, { readRangeNow: () => bytes });
  store.readRangeNow(digestBlob(bytes), { start: 0, end: 6 }, bytes);
  expect(leases.table.count).toBe(1);
});

it('reports a blob as missing if it is evicted just before its first lease', async () => {
  const { base, store } = emptyCache();
  vi.spyOn(base, 'stat').mockResolvedValueOnce([{ size: 6 }]);
  expect(await store.stat([blob], { intent: 'keep' })).toEqual([undefined]);
});

it('withdraws only the lease of the write that stores a value', async () => {
  const { leases, store } = emptyCache();
  const isLeasedAfter = async (isValue?: true) => {
    leases.grantToWrite(blob);
    await store.write(Buffer.from('a blob'), { isValue });
    return leases.isActive(blob);
  };
  expect([await isLeasedAfter(true), await isLeasedAfter(), await isLeasedAfter(true)]).toEqual([false, true, true]);
});

it('reports an idle blob as present only after its removal from the durable record', async () => {
  const leases = new Leases(shareLeases(10), () => Promise.reject(new Error('the disk has failed')));
  const store = new LeasingStore({ store: new MemoryStore(), leases, holds: shareHolds(1) });
  await store.write(Buffer.from('a blob'));
  leases.table.mark(leases.table.last, flag.recorded);
  await expect(store.stat([blob], { intent: 'keep' })).rejects.toThrow();
});
