// What the calls of build tools cost on the link between a tier and its upstream, and what holds on the way.

import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { Code } from '@connectrpc/connect';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connectionLimits } from '../../src/base/limits/connection.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import { ClientCall } from '../../src/client/grpc/client-call.js';
import { Http2Session } from '../../src/client/grpc/http2-session.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import {
  ActionCache,
  Capabilities,
  ContentAddressableStorage,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { ByteStream } from '../../src/gen/google/bytestream/bytestream_pb.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../src/names/cache-key/cache-key.js';
import { everything, TeamCaller } from '../support/access/teams.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import {
  directoryWithAccounts,
  startTier,
  startTiers,
  type TiersOptions,
  testDirectory,
} from '../support/servers/tiers.js';

afterEach(() => void vi.restoreAllMocks());

function blobOf(data: Buffer<ArrayBuffer>) {
  const digest = { hash: hash('sha256', data), sizeBytes: BigInt(data.length) };
  return { data, digest, path: `/cache/web/cas/${digest.hash}`, resourceName: `blobs/${digest.hash}/${data.length}` };
}
type TestBlob = ReturnType<typeof blobOf>;
const newBlob = (size: number) => blobOf(randomBytes(size));
const bodyOf = async (response: Promise<Response>) => Buffer.from(await (await response).arrayBuffer());

function bazelAt({ url }: { readonly url: string }, token?: string) {
  const caller = new TeamCaller(url, token);
  onTestFinished(() => caller.close());
  const action = ({ digest }: TestBlob) => ({ instanceName: 'web', actionDigest: digest });
  const read = async (resourceName: string) =>
    Buffer.concat(
      (await Readable.from(caller.rpc(ByteStream).read({ resourceName })).toArray()).map(({ data }) => data),
    );
  return {
    caller,
    read,
    storage: caller.rpc(ContentAddressableStorage),
    expectRead: async ({ resourceName, data }: TestBlob) => expect((await read(resourceName)).equals(data)).toBe(true),
    write: ({ resourceName, data }: TestBlob) =>
      caller
        .rpc(ByteStream)
        .write(Readable.from([{ resourceName: `uploads/u/${resourceName}`, data, finishWrite: true }])),
    /** The action of a blob has that blob as its output. */
    update: (output: TestBlob) =>
      caller.rpc(ActionCache).updateActionResult({ ...action(output), actionResult: { stdoutDigest: output.digest } }),
    result: (output: TestBlob) => caller.rpc(ActionCache).getActionResult(action(output)),
  };
}

async function start(options?: TiersOptions) {
  // Nothing may expire on a slow machine.
  lowerLimits(tierLimits, {
    upstreamPresenceMilliseconds: 3_600_000,
    upstreamSilenceMillisecondsMax: 3_600_000,
    tierCallerRecheckMilliseconds: 3_600_000,
  });
  const tiers = await startTiers(options);
  const { link } = tiers;
  const { request: send } = Http2Session.prototype;
  const { begins } = ClientCall.prototype;
  /** No call on the link gets its response until `count` calls have begun, so sequential ones never end. */
  async function inOneRoundTrip<T>(count: number, work: () => Promise<T>): Promise<T> {
    const [calls, allBegun] = [[] as string[], Promise.withResolvers<void>()];
    let isCounted = false;
    const spies = [
      vi.spyOn(Http2Session.prototype, 'request').mockImplementation(function (this: Http2Session, headers) {
        const path = `${headers[':path']}`;
        isCounted = this.address.origin === link.url && !/GetUpstreamInfo|GetTransportDetails|GetCaller/.test(path);
        if (isCounted && calls.push(path) >= count) allBegun.resolve();
        return send.call(this, headers);
      }),
      vi.spyOn(ClientCall.prototype, 'begins').mockImplementation(async function (this: ClientCall) {
        if (isCounted) await allBegun.promise;
        return begins.call(this);
      }),
    ];
    const result = await work();
    for (const spy of spies) spy.mockRestore();
    expect(calls, calls.join()).toHaveLength(count);
    return result;
  }
  /** In both directions. */
  async function expectBytes(bytes: number, work: () => Promise<unknown>): Promise<void> {
    const before = link.bytesToClient + link.bytesToServer;
    await work();
    expect(link.bytesToClient + link.bytesToServer - before).toBeLessThan(bytes + 100_000);
  }
  return { ...tiers, inOneRoundTrip, expectBytes };
}

async function startWithAccounts() {
  const accounts = await directoryWithAccounts();
  const auditLog = join(await testDirectory(), 'audit');
  const tiers = await start({ central: { data: accounts.data, auditLog }, token: accounts.office });
  const admin = tiers.central.client(accounts.root);
  const { token: team } = await (await admin.accounts()).createToken({
    account: 'ci',
    grants: [{ namespace: 'web', operations: everything }],
  });
  return { ...tiers, ...accounts, team, auditLog, access: await admin.access() };
}

it("takes one round trip for each of Bazel's calls, and none to read the output of a warm hit", async () => {
  const { central, tier, team, inOneRoundTrip } = await startWithAccounts();
  const [far, near] = [bazelAt(central, team), bazelAt(tier, team)];
  for (const size of [100, 400_000]) {
    const [output, unnamed, written] = [newBlob(size), newBlob(size), newBlob(size)];
    await inOneRoundTrip(1, () => expect(near.result(output)).rejects.toMatchObject({ code: Code.NotFound }));
    await Promise.all([far.write(output), far.write(unnamed), far.update(output)]);
    for (const readsCount of [1, 0]) {
      expect(await inOneRoundTrip(1, () => near.result(output))).toMatchObject({ stdoutDigest: output.digest });
      await inOneRoundTrip(readsCount, () => near.expectRead(output));
    }
    await inOneRoundTrip(1, () => near.expectRead(unnamed));
    await inOneRoundTrip(1, () => near.write(written));
    await inOneRoundTrip(1, () => near.update(written));
    await Promise.all([far.expectRead(written), far.result(written)]);
  }
  const [theirs, ours, absent] = [70, 130, 1848].map((length) => Array.from({ length }, () => newBlob(20)));
  const digestsOf = (...lists: TestBlob[][]) => lists.flat().map(({ digest }) => digest);
  await far.storage.batchUpdateBlobs({ requests: theirs! });
  await inOneRoundTrip(2, () => near.storage.batchUpdateBlobs({ requests: ours! }));
  const { responses } = await inOneRoundTrip(2, () => near.storage.batchReadBlobs({ digests: digestsOf(theirs!) }));
  expect(responses.map(({ data }) => Buffer.from(data))).toEqual(theirs!.map(({ data }) => data));
  const found = await inOneRoundTrip(16, () =>
    near.storage.findMissingBlobs({ blobDigests: digestsOf(theirs!, ours!, absent!) }),
  );
  expect(found.missingBlobDigests).toHaveLength(absent!.length);
});

it('takes one round trip for each HTTP request, and moves each value once', async () => {
  const { central, tier, inOneRoundTrip, expectBytes } = await start();
  const pathsOf = [
    ({ digest }: TestBlob) => `/cache/web/${digest.hash}`,
    ({ digest }: TestBlob) => `/nx/web/v1/cache/${digest.hash}`,
    ({ data }: TestBlob) => `/blobs/${hashHex(hashBytes(data))}`,
    ({ path }: TestBlob) => path,
  ];
  for (const size of [100, 400_000]) {
    for (const pathOf of pathsOf) {
      const [down, up] = [newBlob(size), newBlob(size)];
      // Both hash functions are tried.
      const count = pathOf(down) === down.path ? 2 : 1;
      const expectRead = async (blob: TestBlob) =>
        expect((await bodyOf(tier.request(pathOf(blob)))).equals(blob.data)).toBe(true);
      expect(await inOneRoundTrip(count, () => tier.status(pathOf(down)))).toBe(404);
      await central.put(pathOf(down), down.data);
      await expectBytes(2 * size, async () => {
        expect(await inOneRoundTrip(1, () => tier.status(pathOf(up), { method: 'PUT', body: up.data }))).toBeLessThan(
          300,
        );
        await inOneRoundTrip(count, () => expectRead(down));
        await Promise.all([down, up].map(expectRead));
      });
    }
  }
  await central.put('/cache/web/key', randomBytes(400_000));
  await expectBytes(400_000, () => Promise.all([1, 2, 3, 4].map(() => tier.status('/cache/web/key'))));
  for (const [method, status] of [
    ['HEAD', 200],
    ['PROPFIND', 207],
    ['DELETE', 204],
    ['DELETE', 404],
  ] as const) {
    expect(await inOneRoundTrip(1, () => tier.status('/cache/web/key', { method }))).toBe(status);
  }
});

it.each([2 ** 30, 2 ** 22])(
  'sends a blob while it fetches it, also to another tier (size limit: %i)',
  async (bytesMax) => {
    const { central, tier, link } = await start({ tier: { cache: { bytesMax, keepSeconds: 1 } } });
    const { path, data } = newBlob(2_000_000);
    await central.put(path, data);
    link.bytesUntilStall = 900_000;
    const second = await startTier({ urls: [tier.url] });
    const pieces = Readable.fromWeb((await second.request(path)).body! as never)[Symbol.asyncIterator]();
    let received = Buffer.alloc(0);
    while (received.length < 600_000) received = Buffer.concat([received, (await pieces.next()).value]);
    expect(received.equals(data.subarray(0, received.length))).toBe(true);
    await pieces.return!();
    link.cutAll();
  },
);

it('moves a blob that gets no copy once for a read by SHA-256, also if the connection breaks', async () => {
  const { central, tier, link } = await start({ tier: { cache: { bytesMax: 2 ** 22, keepSeconds: 1 } } });
  const blob = newBlob(2_000_000);
  await central.put(blob.path, blob.data);
  // The connection for transfers does not exist yet.
  link.cutAfterBytes = 1_500_000;
  await bazelAt(tier).expectRead(blob);
  expect(await tier.metric('cairn_upstream_fetched_bytes_total')).toBe(blob.data.length);
});

it('sends an upload while it receives it, and stores nothing of one that is interrupted', async () => {
  const { central, tier, link } = await start();
  const upload = request(`${tier.url}/cache/web/key`, { method: 'PUT' }).on('error', () => {});
  upload.write(randomBytes(2_000_000));
  await expect.poll(() => link.bytesToServer).toBeGreaterThan(500_000);
  upload.destroy();
  await tier.server.close();
  expect(await central.get('/cache/web/key')).toBe(404);
});

it('looks keys up while paused uploads hold all streams of a connection', async () => {
  lowerLimits(connectionLimits, { streamsPerSessionCountMax: 4 });
  const { central, tier } = await start();
  await central.put('/cache/web/key', 'value');
  const uploadValue = vi.spyOn(TierClient.prototype, 'uploadValue');
  const uploads = [1, 2, 3, 4].map((index) => request(`${tier.url}/cache/web/${index}`, { method: 'PUT' }));
  const statuses = uploads.map(async (upload) => (await once(upload, 'response'))[0].resume().statusCode);
  for (const upload of uploads) upload.write(randomBytes(300_000));
  await expect.poll(() => uploadValue.mock.calls.length).toBe(uploads.length);
  expect(await tier.get('/cache/web/key')).toBe('value');
  for (const upload of uploads) upload.end();
  expect(await Promise.all(statuses)).toEqual([200, 200, 200, 200]);
  expect(uploadValue).toHaveBeenCalledTimes(uploads.length);
});

it('fetches only the range of a blob, until the ranges have cost as much as a copy', async () => {
  const { central, tier, inOneRoundTrip, expectBytes } = await start();
  const [value, plain] = [randomBytes(1_000_000), randomBytes(1_000_000)];
  await central.put('/cache/web/key', value);
  const { digest } = await central.client().put(plain);
  const expectRange = async () => {
    const range = await bodyOf(tier.request('/cache/web/key', { headers: { range: 'bytes=600001-' } }));
    expect(range.equals(value.subarray(600_001))).toBe(true);
  };
  await expectBytes(400_000, () => inOneRoundTrip(1, expectRange));
  const expectSlice = async (start: number) =>
    expect(plain.subarray(start).equals(await tier.client().bytes(digest, { start, verify: true }))).toBe(true);
  await expectBytes(0, () => inOneRoundTrip(1, () => expectSlice(999_000)));
  await expectSlice(0);
  await expectBytes(0, () => expectSlice(0));
  await Promise.all([expectRange(), expectRange()]);
  await expect.poll(() => expectBytes(0, expectRange).then(() => true)).toBe(true);
});

it('forwards splits and splices, so that only missing chunks cross the link', async () => {
  const { central, tier, writer, reader, cut, inOneRoundTrip, expectBytes } = await startWithAccounts();
  const [far, near, reading] = [bazelAt(central, writer), bazelAt(tier, writer), bazelAt(tier, reader)];
  const blob = newBlob(3_000_000);
  await far.write(blob);
  await expect.poll(() => far.storage.splitBlob({ blobDigest: blob.digest })).toBeDefined();
  const { chunkDigests } = await inOneRoundTrip(2, () => reading.storage.splitBlob({ blobDigest: blob.digest }));
  await expectBytes(blob.data.length, async () => {
    const chunks = await Promise.all(chunkDigests.map((each) => reading.read(`blobs/${each.hash}/${each.sizeBytes}`)));
    expect([chunks.length > 1, Buffer.concat(chunks).equals(blob.data)]).toEqual([true, true]);
  });
  const added = newBlob(200_000);
  const changed = blobOf(Buffer.concat([blob.data, added.data]));
  await expectBytes(added.data.length, async () => {
    await near.write(added);
    await inOneRoundTrip(2, () =>
      near.storage.spliceBlob({ blobDigest: changed.digest, chunkDigests: [...chunkDigests, added.digest] }),
    );
  });
  await far.expectRead(changed);
  cut();
  await near.expectRead(changed);
});

it('shows an unknown caller an empty cache in an outage, and a known one the results whose outputs it has', async () => {
  const { central, tier, writer, reader: token, cut, expectConnected } = await startWithAccounts();
  const [far, known, unknown] = [bazelAt(central, writer), bazelAt(tier, writer), bazelAt(tier, token)];
  const [downloaded, skipped] = [newBlob(100), newBlob(100)];
  const keys = ['/cache/web/.sccache_check', '/v8/artifacts/key?slug=web', '/nx/web/v1/cache/key'];
  const versionAt = async (server: typeof tier) => (await server.tierClient(writer).info()).credentialsVersion;
  await expect.poll(async () => (await versionAt(tier)) === (await versionAt(central))).toBe(true);
  for (const output of [downloaded, skipped]) {
    await Promise.all([far.write(output), far.update(output)]);
    await known.result(output);
  }
  await known.expectRead(downloaded);
  for (const key of keys) await tier.put(key, 'secret', writer);
  cut();
  await expectConnected(false, writer);

  await known.result(downloaded);
  await expect(known.result(skipped)).rejects.toMatchObject({ code: Code.NotFound });
  const statuses = (method: string, paths: string[]) =>
    Promise.all(paths.map((path) => tier.status(path, { method, token })));
  expect(await statuses('GET', [...keys, '/v8/artifacts/status', downloaded.path, '/metrics'])).toEqual([
    404, 404, 404, 200, 503, 503,
  ]);
  expect(await statuses('PUT', keys)).toEqual([200, 503, 403]);
  const { cacheCapabilities } = await unknown.caller.rpc(Capabilities).getCapabilities({});
  expect(cacheCapabilities?.actionCacheUpdateCapabilities?.updateEnabled).toBe(false);
  await expect(unknown.result(downloaded)).rejects.toMatchObject({ code: Code.NotFound });
  await expect(unknown.expectRead(downloaded)).rejects.toMatchObject({ code: Code.Unavailable });
  await expect(unknown.update(downloaded)).rejects.toMatchObject({ code: Code.FailedPrecondition });
});

it("applies quotas and write-once settings, and names the caller of a deletion in the upstream's audit log", async () => {
  const { tier, team: token, writer, access, auditLog } = await startWithAccounts();
  await access.setNamespace({ namespace: 'web', quotaBytes: 2 ** 20 });
  await access.setNamespace({ namespace: 'web/once', isWriteOnce: true });
  const put = (path: string, body: Buffer<ArrayBuffer>) => tier.status(path, { method: 'PUT', body, token });
  const large = newBlob(2 ** 20 + 1);
  expect([await put('/cache/web/large', large.data), await put(large.path, large.data)]).toEqual([413, 413]);
  for (const size of [10, 300_000]) {
    for (const path of [`/cache/web/once/${size}`, `/nx/web/v1/cache/${size}`]) {
      expect([await put(path, randomBytes(size)), await put(path, randomBytes(size))]).toEqual([200, 409]);
    }
  }
  await tier.put('/cache/web/main/key', 'value', token);
  expect(await tier.status('/cache/web/main/key', { method: 'DELETE', token })).toBe(204);
  const { digest } = await tier.client(writer).put('blob');
  await tier.client(writer).delete([digest]);
  // The log cuts long lists, which must not hide the real caller.
  const callers = Array<string>(100).fill('root');
  const tombstone = { namespace: 'http/web', key: 'key', blob: undefined, details: {}, writtenAt: 0 };
  await tier.tierClient(writer).deleteKey({ key: recordKeyOf(tombstone), bytes: encodeCacheKey(tombstone) }, callers);
  await bazelAt(tier, writer)
    .caller.rpc(BlobService)
    .delete({ hashes: [digest.hash], callers });
  expect(await tier.get('/cache/web/main/key', 'wrong')).toBe(401);
  const lines = async () =>
    (await readFile(auditLog, 'utf8'))
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  await expect
    .poll(async () => (await lines()).filter(({ account, event }) => account === 'office' && event === 'delete'))
    .toMatchObject([
      { outcome: 'ok', callers: ['ci'], keys: [{ namespace: 'http/web', key: 'main/key' }] },
      { outcome: 'ok', callers: ['ci'], hashes: [hashHex(digest.hash)] },
      ...['not_found', 'ok'].map((outcome) => ({
        outcome,
        callers: expect.toSatisfy(([first]: string[]) => first === 'ci'),
      })),
    ]);
  expect(await lines()).toContainEqual(
    expect.objectContaining({ event: 'refused', keys: [{ namespace: 'http/web', key: 'once/10' }] }),
  );
  await expect
    .poll(lines)
    .toContainEqual(expect.objectContaining({ event: 'refused', outcome: 'unauthenticated', tier: 'office' }));
});

it('leases no self-contained value upstream, so a full cache keeps taking them', async () => {
  const { tier } = await start({ central: { cache: { bytesMax: 2 ** 21, keepSeconds: 3600 } } });
  for (const size of [250_000, 400_000]) {
    for (let sent = 0; sent < 3_000_000; sent += size) {
      await expect.poll(() => tier.status(`/cache/web/${sent}`, { method: 'PUT', body: randomBytes(size) })).toBe(200);
    }
  }
});
