// What a tier's store does with a local copy that fails, and with wrong data from its upstream.

import { expect, it, onTestFinished, vi } from 'vitest';
import { emptyDigest, toDigest } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import type { BlobHandle } from '../../src/base/store/blob-store.js';
import { CairnClient } from '../../src/client/cairn-client.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import { sha256Digest } from '../../src/names/cache-key/sha256-store.js';
import { encodeAlias } from '../../src/names/cache-key/target.js';
import { openTier } from './open-tier-store.js';

async function opened(bytesMax?: number) {
  const tier = await openTier(bytesMax);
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
  await handle.close();
});

it('reads from the upstream where its copy is damaged', async () => {
  const { store, local } = await opened();
  const { digest } = await store.write(bytes);
  const read = () => Promise.reject(new CairnError('corrupt', 'damaged'));
  vi.spyOn(local, 'open').mockResolvedValue({ digest, localPath: undefined, read, close: async () => {} });
  expect(await (await store.open(digest.hash))!.read({ start: 5, end: 70_000 })).toEqual(bytes.subarray(5, 70_000));
});

it('does not skip a write for the copy of a farther tier that is cut off', async () => {
  const { store } = await opened();
  const { digest } = await store.write(bytes);
  const lookUp = () => store.stat([digest.hash], { intent: 'keep', precedesWrite: true });
  expect(await lookUp()).toEqual([{ size: bytes.length }]);
  vi.spyOn(CairnClient.prototype, 'stat').mockResolvedValue([
    { size: bytes.length, checkedSince: undefined, isUnleased: true },
  ]);
  expect(await lookUp()).toEqual([undefined]);
});

it('continues when a reset connection fails both a call and a probe', async () => {
  const { store } = await opened();
  const { digest } = await store.write(bytes);
  const reset = new CairnError('unavailable', 'reset');
  vi.spyOn(CairnClient.prototype, 'stat').mockRejectedValueOnce(reset);
  vi.spyOn(TierClient.prototype, 'info').mockRejectedValueOnce(reset);
  expect(await store.stat([digest.hash], { intent: 'keep' })).toEqual([{ size: bytes.length }]);
});

it('never deletes a collectable blob of the upstream as garbage', async () => {
  const { store, client } = await opened();
  const { digest } = await client.put(bytes, { asPart: true });
  expect(await store.delete([digest.hash], { collectableOnly: true })).toEqual([false]);
  expect(await client.stat([digest.hash])).toMatchObject([{ size: bytes.length }]);
});

it('reads the rest from the upstream if its temporary file fails', async () => {
  const { store, client, temporary, failures } = await opened();
  const { digest } = await client.put(bytes);
  vi.spyOn(temporary, 'create').mockRejectedValue(new CairnError('no_space', 'full'));
  expect(Buffer.compare(await (await store.open(digest.hash))!.read(whole), bytes)).toBe(0);
  expect(failures).toMatchObject([{ code: 'no_space' }]);
});

it.each([2 ** 30, 1])(
  'lets a reader repeat a read, and leaves no temporary file (size limit: %i)',
  async (bytesMax) => {
    const { store, client, counts, temporaryFiles } = await opened(bytesMax);
    const handle = (await store.open((await client.put(bytes)).digest.hash))!;
    handle.willRead!(whole);
    for (const [start, end] of [
      [0, 10],
      [10, 90_000],
      [10, 70_000],
      [70_000, 100_000],
      [70_000, 100_000],
    ] as const) {
      expect(Buffer.compare(await handle.read({ start, end }), bytes.subarray(start, end))).toBe(0);
    }
    await handle.close();
    expect([counts.fetchedBytes, await temporaryFiles()]).toEqual([bytes.length, []]);
  },
);

it('serves no blob as empty but the empty one', async () => {
  const { store, client } = await opened();
  const { hash } = (await client.put(bytes)).digest;
  expect((await store.open(emptyDigest.hash))?.digest.size).toBe(0);
  const { readValue } = TierClient.prototype;
  vi.spyOn(TierClient.prototype, 'readValue').mockImplementation(async function* (this: TierClient) {
    for await (const result of readValue.call(this, { blake3: hash }))
      yield { ...result, record: encodeAlias(toDigest(hash, 0)) };
  });
  for (const options of [{ asSlice: true }, {}])
    await expect(store.open(hash, options)).rejects.toMatchObject({ code: 'corrupt' });
});

/** Changes the last byte of each message with content. */
function damageResponses(): void {
  const { readValue } = TierClient.prototype;
  vi.spyOn(TierClient.prototype, 'readValue').mockImplementation(async function* (this: TierClient, ...request) {
    for await (const message of readValue.apply(this, request)) {
      if (message.data.length > 0) message.data[message.data.length - 1]! ^= 1;
      yield message;
    }
  });
}

async function expectNoEnd(handle: BlobHandle | undefined): Promise<void> {
  handle!.willRead?.(whole);
  await handle!.read({ start: 0, end: 70_000 });
  for (let attempt = 0; attempt < 2; attempt++) {
    await expect(handle!.read({ start: 70_000, end: bytes.length })).rejects.toMatchObject({ code: 'corrupt' });
  }
  await handle!.close();
}

it.each([2 ** 30, 1])('withholds the end of a blob that arrives damaged (size limit: %i)', async (bytesMax) => {
  const { store, client, local } = await opened(bytesMax);
  const { digest } = await client.put(bytes);
  damageResponses();
  await expectNoEnd(await store.open(digest.hash));
  expect(await local.stat([digest.hash])).toEqual([undefined]);
});

it.each([false, true])('returns nothing of a range that arrives damaged (as a slice: %s)', async (asSlice) => {
  const { store, client } = await opened();
  const { digest } = await client.put(bytes);
  damageResponses();
  const range = { start: 0, end: 100 };
  const handle = (await store.open(digest.hash, { range, asSlice }))!;
  await expect(asSlice ? handle.readSlice!(range).next() : handle.read(range)).rejects.toMatchObject({
    code: 'corrupt',
  });
  await handle.close();
});

it('withholds the end of a blob that the upstream sends for another SHA-256, also of its copy', async () => {
  const { sha256, client, local } = await opened();
  const { digest } = await client.put(bytes);
  const { hash: wrong } = sha256Digest(Uint8Array.of(1));
  const { readValue } = TierClient.prototype;
  vi.spyOn(TierClient.prototype, 'readValue').mockImplementation(function (this: TierClient) {
    return readValue.call(this, { blake3: digest.hash, end: BigInt(digest.size) });
  });
  vi.spyOn(TierClient.prototype, 'readKeys').mockResolvedValue({
    records: [{ key: wrong, value: encodeAlias(digest) }],
    isCutOff: false,
    unleased: [],
  });
  for (let attempt = 0; attempt < 2; attempt++) await expectNoEnd(await sha256.open(wrong));
  expect(await local.keyRecords.read([wrong])).toEqual([undefined]);
});
