// What a tier's store does with a local copy that fails.

import { expect, it, onTestFinished, vi } from 'vitest';
import { toDigest } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import { Sha256Store, sha256Digest } from '../../src/names/cache-key/sha256-store.js';
import { encodeAlias } from '../../src/names/cache-key/target.js';
import { openTier } from './open-tier-store.js';

async function opened() {
  const tier = await openTier();
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await tier.close();
  });
  return tier;
}

const bytes = new Uint8Array(100_000).map((_, index) => index % 251);
const whole = { start: 0, end: bytes.length };

it('writes and reads while its local store is full', async () => {
  const { store, local, client, failures } = await opened();
  vi.spyOn(local, 'write').mockRejectedValue(new CairnError('no_space', 'full'));
  const { digest } = await store.write(bytes);
  expect(await client.bytes(digest)).toEqual(bytes);
  const handle = (await store.open(digest.hash))!;
  expect(await handle.read(whole)).toEqual(bytes);
  expect(failures).toHaveLength(2);
});

it('reads from the upstream where its copy is damaged', async () => {
  const { store, local } = await opened();
  const { digest } = await store.write(bytes);
  const read = () => Promise.reject(new CairnError('corrupt', 'damaged'));
  vi.spyOn(local, 'open').mockResolvedValue({ digest, localPath: undefined, read, close: async () => {} });
  expect(await (await store.open(digest.hash))!.read({ start: 5, end: 70_000 })).toEqual(bytes.subarray(5, 70_000));
});

it('never deletes a collectable blob of the upstream as garbage', async () => {
  const { store, client } = await opened();
  const { digest } = await client.put(bytes, { asPart: true });
  expect(await store.delete([digest.hash], { collectableOnly: true })).toEqual([false]);
  expect(await client.stat([digest.hash])).toMatchObject([{ size: bytes.length }]);
});

it('serves no bytes under a SHA-256 that the upstream maps to another blob', async () => {
  const { store, keyRecords, client, local } = await opened();
  const { digest } = await client.put(bytes);
  const { hash: wrong } = sha256Digest(Uint8Array.of(1));
  vi.spyOn(TierClient.prototype, 'readKeys').mockResolvedValue({
    records: [{ key: wrong, value: encodeAlias(digest) }],
    isCutOff: false,
  });
  const sha256 = new Sha256Store({ store, keyRecords, durability: 'memory' });
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(sha256.open(wrong)).rejects.toMatchObject({ code: 'corrupt' });
  expect(await local.keyRecords.read([wrong])).toEqual([undefined]);
});

it('sends an alias only after the concurrent write of its blob', async () => {
  const { store, keyRecords, local } = await opened();
  const digest = (await local.write(bytes)).digest;
  const alias = { key: sha256Digest(bytes).hash, bytes: encodeAlias(toDigest(digest.hash, digest.size)) };
  await Promise.all([keyRecords.keep([alias]), store.writeMany([{ digest, bytes }])]);
  expect(new Uint8Array((await local.keyRecords.read([alias.key]))[0]!)).toEqual(alias.bytes);
});
