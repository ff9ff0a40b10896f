// What an erasure does about standalone blobs. erase-kinds.ts has the blobs of each kind of removed key.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { hashHex, parseHash } from '../../src/base/digest.js';
import { gcLimits } from '../../src/base/limits/gc.js';
import type { CollectedBlobs, CollectPartsOptions } from '../../src/client/services/retention-client.js';
import { ContentAddressableStorage } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { decodeCacheKey, encodeCacheKey, recordKeyOf } from '../../src/names/cache-key/cache-key.js';
import { deletedKeyMilliseconds } from '../../src/names/cache-key/stale-key-records.js';
import { encodeTarget } from '../../src/names/cache-key/target.js';
import { TeamCaller } from '../support/access/teams.js';
import { bazelCalls } from '../support/build-caches/bazel-calls.js';
import { putResult, sha256Of } from '../support/build-caches/bazel-results.js';
import { startTestServer, startTiers, type TestServer } from '../support/servers/tiers.js';

const cache = { bytesMax: 2 ** 30, keepSeconds: 3600, whenFull: 'evict' } as const;
const start = (isCache: boolean) => startTestServer({ gateways: ['http', 'bazel'], ...(isCache && { cache }) });
const digestOf = (text: string) => digestBlob(Buffer.from(text));
const put = (server: TestServer, text: string) => server.put(`/cas/${sha256Of(text)}`, text);
const has = async (server: TestServer, content: string | Buffer) =>
  (await server.status(`/blobs/${hashHex(digestBlob(Buffer.from(content)).hash)}`)) === 200;
const asks = (choice: string) => ({
  code: 'failed_precondition',
  message: expect.stringContaining(`again with \`--delete-standalone ${choice}`),
});

async function erase(server: TestServer, deleteStandalone?: CollectPartsOptions['deleteStandalone']) {
  let last: CollectedBlobs | undefined;
  for await (const step of (await server.client().retention()).collect({ erase: true, deleteStandalone })) last = step;
  return last;
}

async function putAndRemove(server: TestServer, value: string): Promise<void> {
  await server.put('/cache/ci/key', value);
  expect(await server.status('/cache/ci/key', { method: 'DELETE' })).toBeLessThan(300);
}

it.each([false, true])(
  'succeeds beside other standalone blobs once those of removed keys are gone; cache: %s',
  async (isCache) => {
    const server = await start(isCache);
    await put(server, 'mine');
    await server.put('/cache/ci/live', 'live');
    await putAndRemove(server, 'secret');
    if (isCache) await server.client().delete([digestOf('secret')]);
    expect(await erase(server)).toMatchObject({
      erased: true,
      remains: [expect.stringContaining('(1 blob, 4 bytes)')],
    });
    expect([await has(server, 'mine'), await has(server, 'secret')]).toEqual([true, false]);
  },
);

it("deletes a removed key's value that a client has also stored by its digest only if asked", async () => {
  const server = await start(false);
  await put(server, 'both');
  await putAndRemove(server, 'both');
  await expect(erase(server)).rejects.toMatchObject(asks('removed'));
  expect(await erase(server, 'none')).toMatchObject({ erased: true, blobs: 0 });
  expect(await has(server, 'both')).toBe(true);
  expect(await erase(server, 'removed')).toEqual({ erased: true, blobs: 1, bytes: 4 });
});

it('asks about all blobs without a key after a removal by an older release, and spares what is referenced', async () => {
  const server = await start(true);
  for (const text of ['unknown', 'pinned']) await put(server, text);
  const result = await putResult(server, 'main', 'action', [Buffer.from('output')]);
  const retention = await server.client().retention();
  await retention.pin('mine', digestOf('pinned').hash);
  const name = { namespace: 'http/ci', key: 'old' };
  const bytes = encodeCacheKey({ ...name, blob: undefined, details: { cause: 'deleted' }, writtenAt: Date.now() });
  await retention.writeNotes([{ key: recordKeyOf(name), value: bytes }]);
  for (const choice of [undefined, 'removed'] as const)
    await expect(erase(server, choice)).rejects.toMatchObject(asks('all'));
  expect(await erase(server, 'all')).toEqual({ erased: true, blobs: 1, bytes: 'unknown'.length });
  expect([await has(server, 'pinned'), await server.status(result)]).toEqual([true, 200]);
  expect(await erase(server)).toMatchObject({ erased: true });
});

it('takes a key that a quota has dropped for evicted, not for removed', async () => {
  const server = await start(true);
  await put(server, 'evicted');
  const [name, details] = [
    { namespace: 'http/ci', key: 'old' },
    { cause: 'quota', quota: 'ci' },
  ];
  const bytes = encodeCacheKey({ ...name, blob: undefined, details, writtenAt: Date.now() });
  await (await server.client().retention()).writeNotes([{ key: recordKeyOf(name), value: bytes }]);
  expect(await erase(server)).toMatchObject({ erased: true, remains: [expect.stringContaining('standalone')] });
});

it('spares an unclassified blob, which may be a git-lfs object', async () => {
  const server = await start(true);
  await server.client().put(Buffer.from('object'));
  const alias = { key: parseHash(sha256Of('object')), value: encodeTarget(digestOf('object')) };
  await (await server.client().retention()).writeNotes([alias]);
  expect(await erase(server, 'all')).toMatchObject({ blobs: 0, remains: [expect.stringContaining('1 blob')] });
});

it('remembers a removed blob for as long as it exists', async () => {
  const server = await start(true);
  const retention = await server.client().retention();
  const writtenAt = Date.now() - 2 * deletedKeyMilliseconds;
  await server.client().put(Buffer.from('secret'));
  for (const text of ['secret', 'gone']) {
    const name = { namespace: 'removed', key: hashHex(digestOf(text).hash) };
    const value = encodeCacheKey({ ...name, blob: undefined, details: {}, writtenAt });
    await retention.writeNotes([{ key: recordKeyOf(name), value }]);
  }
  await server.runTasks(gcLimits.staleKeyRecordsPauseMilliseconds / 1000 + 10);
  const left: (string | undefined)[] = [];
  for await (const { value } of retention.notes()) left.push(decodeCacheKey(value)?.key);
  expect(left).toEqual([hashHex(digestOf('secret').hash)]);
  await expect(erase(server)).rejects.toMatchObject(asks('removed'));
});

it('knows of a key that was removed through a tier', async () => {
  const { central, tier } = await startTiers({ central: { cache } });
  await putAndRemove(tier, 'secret');
  await expect(erase(central)).rejects.toMatchObject(asks('removed'));
});

it('deletes the chunks that Bazel has uploaded for an output', async () => {
  const server = await start(true);
  const chunks = [randomBytes(600_000), randomBytes(600_000)];
  const output = Buffer.concat(chunks);
  const remote = (bytes: Buffer) => ({ hash: sha256Of(bytes), sizeBytes: BigInt(bytes.length) });
  const [bazel, caller] = [bazelCalls(server.url), new TeamCaller(server.url, undefined)];
  onTestFinished(() => caller.close());
  for (const chunk of chunks) await bazel.write(chunk);
  await caller
    .rpc(ContentAddressableStorage)
    .spliceBlob({ blobDigest: remote(output), chunkDigests: chunks.map(remote) });
  const action = await bazel.updateResult(remote(output));
  await (await server.client().retention()).deleteCacheKey('bazel/', `ac/${action.hash}`);
  await erase(server, 'removed');
  for (const chunk of chunks) expect(await has(server, chunk)).toBe(false);
});
