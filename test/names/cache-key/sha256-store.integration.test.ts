// Blobs addressed by SHA-256 are ordinary blobs of the store, and are stored once.

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type BlobHash, toHash } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { Sha256Store, sha256Digest } from '../../../src/names/cache-key/sha256-store.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { shareHolds } from '../../../src/store/gc/holds.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';

const directory = suiteDirectory('sha256');
let store: LocalStore;
let named: Sha256Store;
beforeAll(async () => {
  store = await openStoreIn(directory);
  named = new Sha256Store({ store, keyRecords: store.keyRecords, durability: 'disk' });
});
afterAll(() => store.close());

const random = seededRandom(11);

async function* inPieces(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 30_000) yield bytes.subarray(at, at + 30_000);
}

async function readAll(hash: BlobHash): Promise<Uint8Array | undefined> {
  const handle = await named.open(hash);
  if (handle === undefined) return undefined;
  const bytes = await handle.read({ start: 0, end: handle.digest.size });
  await handle.close();
  return bytes;
}

it.each([10, 65_536, 300_000])('finds %i bytes by both names, and stores them once', async (size) => {
  const bytes = random.bytes(size);
  const digest = sha256Digest(bytes);
  expect(await named.stat([digest.hash])).toEqual([undefined]);
  const before = await store.usage();
  expect(await named.write(inPieces(bytes), { expect: digest })).toMatchObject({ digest, existed: false });
  expect(await named.write(bytes, { expect: digest })).toMatchObject({ digest, existed: true });
  const own = await store.write(bytes);
  expect(own.existed).toBe(true);
  expect(await named.stat([digest.hash, own.digest.hash], { intent: 'keep' })).toEqual([{ size }, undefined]);
  expect(Buffer.compare((await readAll(digest.hash))!, bytes)).toBe(0);
  expect(await store.usage()).toEqual({ blobs: before.blobs + 1, bytes: before.bytes + size });
});

it('adds an alias to a blob that was already stored under its BLAKE3 hash', async () => {
  const bytes = random.bytes(100);
  await store.write(bytes);
  const digest = sha256Digest(bytes);
  expect(await named.stat([digest.hash])).toEqual([undefined]);
  const [written] = await named.writeMany([{ digest, bytes }]);
  expect(written).toMatchObject({ existed: true });
  expect(await named.stat([digest.hash])).toEqual([{ size: 100 }]);
});

it('rejects bytes that do not match their SHA-256', async () => {
  const before = await store.usage();
  for (const size of [100, 100_000]) {
    const [right, wrong] = [random.bytes(size), random.bytes(size)];
    const digest = sha256Digest(right);
    for (const bytes of [wrong, right.subarray(1)]) {
      const writing = named.write(inPieces(bytes), { expect: digest });
      await expect(writing).rejects.toMatchObject({ code: 'digest_mismatch' });
    }
    const [outcome] = await named.writeMany([{ digest, bytes: wrong }]);
    expect(outcome).toBeInstanceOf(CairnError);
  }
  expect(await store.usage()).toEqual(before);
});

it('leases a blob that is found by its alias', async () => {
  const bytes = random.bytes(100);
  const digest = sha256Digest(bytes);
  await named.write(bytes, { expect: digest });
  const leases = new Leases(shareLeases(60, 64));
  for (let second = 0; second < 100; second++) leases.advanceClock();
  const leasing = new LeasingStore({ store, leases, holds: shareHolds(64) });
  const asked = new Sha256Store({ store: leasing, keyRecords: store.keyRecords, durability: 'disk' });
  const { hash } = digestBlob(bytes);
  expect(leases.isActive(hash)).toBe(false);
  await asked.stat([digest.hash], { intent: 'keep' });
  expect(leases.isActive(hash)).toBe(true);
});

it('always has the empty blob', async () => {
  const empty = toHash(createHash('sha256').digest());
  expect(await named.stat([empty])).toEqual([{ size: 0 }]);
  expect(await readAll(empty)).toHaveLength(0);
});

it('finishes early if a concurrent upload stores the same bytes', async () => {
  const bytes = random.bytes(200_000);
  const digest = sha256Digest(bytes);
  async function* stalling(): AsyncGenerator<Uint8Array> {
    yield bytes.subarray(0, 1000);
    await new Promise(() => {});
  }
  const stalled = named.write(stalling(), { expect: digest });
  await named.write(inPieces(bytes), { expect: digest });
  expect(await stalled).toMatchObject({ digest, existed: true });
});
