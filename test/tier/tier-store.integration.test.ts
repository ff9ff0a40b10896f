// The blob store conformance suite on a tier's store, and what the store does with a local copy that fails.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { toDigest } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { systemRandom } from '../../src/base/random.js';
import { connect } from '../../src/client/connect.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { Sha256Store, sha256Digest } from '../../src/names/cache-key/sha256-store.js';
import { encodeAlias } from '../../src/names/cache-key/target.js';
import { TemporaryFiles } from '../../src/store/cas/files/temporary-files.js';
import { tierStores } from '../../src/tier/tier-stores.js';
import { Upstream } from '../../src/tier/upstream.js';
import { blobStoreSuite } from '../conformance/blob-store.js';
import { openStoreIn } from '../support/local-store.js';
import { serve } from '../support/served.js';

async function openTier(bytesMax = 2 ** 30) {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-tier-store-'));
  const central = await serve(undefined, {
    data: join(directory, 'central'),
    durability: 'memory',
    gateways: ['http'],
  });
  const upstream = await Upstream.open({
    urls: [central.url],
    id: 'tier',
    clock: systemClock,
    credentials: async () => ({}),
    accept: () => {},
  });
  const local = await openStoreIn(join(directory, 'tier'), { durability: 'memory' });
  const failures: unknown[] = [];
  const { blobs, keyRecords } = tierStores({
    upstream,
    local,
    bytesMax,
    clock: systemClock,
    onLocalFailure: (error) => failures.push(error),
    temporary: new TemporaryFiles(nodeFileSystem, systemRandom, join(directory, 'tier')),
  });
  const client = connect(central.url);
  return {
    store: blobs,
    keyRecords,
    local,
    failures,
    client,
    async close() {
      await blobs.close();
      upstream.close();
      client.close();
      await central.server.close();
      await rm(directory, { recursive: true });
    },
  };
}

const supports = {
  durability: 'memory' as const,
  usage: true,
  allStandalone: true,
  sourceErrorsAsTheyAre: true,
  completesOvertaken: false,
  existedInRaces: false,
  cancelIsFinal: false,
} as const;
blobStoreSuite('TierStore', () => openTier(), { ...supports, localPath: true, readsAfterDelete: true });
blobStoreSuite('TierStore without copies', () => openTier(1), {
  ...supports,
  localPath: false,
  readsAfterDelete: false,
});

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
