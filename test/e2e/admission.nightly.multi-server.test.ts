// What a server refuses before the bytes arrive, and what counts in a quota until then.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import { describe, expect, it, onTestFinished } from 'vitest';
import { decompressedUpload } from '../../src/api/gateway/remote-execution/compressed-blobs.js';
import { emptyDigest } from '../../src/base/digest.js';
import { fileLimits } from '../../src/base/limits/file.js';
import {
  Capabilities,
  ContentAddressableStorage,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { DeltaService } from '../../src/gen/cairn/v1/delta_service_pb.js';
import { RetentionService } from '../../src/gen/cairn/v1/retention_service_pb.js';
import { ByteStream } from '../../src/gen/google/bytestream/bytestream_pb.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { beginUpload, floods, remoteDigest, storeFile, storeManifest } from '../support/access/floods.js';
import { created, messages, textOf } from '../support/access/named-operations.js';
import { everything, startTeams, type TeamCaller } from '../support/access/teams.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { unsizedFrame } from '../support/content/zstd-frames.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { testDirectory } from '../support/servers/tiers.js';

const mib = 2 ** 20;
const cache = { bytesMax: 16 * mib, keepSeconds: 3600, whenFull: 'evict' } as const;
const absent = 'a'.repeat(64);

async function start(quotas: Record<string, number>, settings: Partial<ServerConfig> = {}) {
  const teams = await startTeams(await testDirectory(), { workers: 0, ...settings });
  onTestFinished(() => teams.close());
  const access = await teams.root.client.access();
  for (const [namespace, quotaBytes] of Object.entries(quotas)) await access.setNamespace({ namespace, quotaBytes });
  const cairn = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });
  return { ...teams, access, cairn, web: await teams.scoped({ web: everything }) };
}

/** The response to a request whose body never ends. */
async function earlyResponse(
  { url, token }: Pick<TeamCaller, 'url' | 'token'>,
  line: string,
  headers: object,
  start: Uint8Array,
) {
  const [method, path] = line.split(' ');
  const sending = request(url, {
    method,
    path,
    headers: { ...headers, authorization: `Bearer ${token}` },
  });
  sending.on('error', () => {}).write(start);
  const [response] = await once(sending, 'response');
  const text = `${Buffer.concat(await response.toArray())}`;
  sending.destroy();
  return text;
}

describe('content that can never fit', () => {
  it.each([0, 1])('is refused by its declared size, with %i workers', async (workers) => {
    const { root, web } = await start({ web: 2 * mib }, { cache, workers });
    const sizeBytes = BigInt(512 * mib);
    const chunk = randomBytes(mib);
    await root.http(`PUT /cache/web/cas/${remoteDigest(chunk).hash}`, chunk);
    const base = { kind: { case: 'blob', value: (await root.client.put(chunk)).digest.hash } } as const;
    const assemble = (caller: TeamCaller, more = {}) =>
      textOf(
        caller
          .rpc(DeltaService)
          .assemble(messages({ header: { digest: { blake3: randomBytes(32), sizeBytes }, base, ...more } })),
      );
    for (const [caller, cause] of [
      [root, 'size of this cache'],
      [web, 'quota'],
    ] as const) {
      for (const line of ['POST /blobs', `PUT /blobs/${absent}`, `PUT /cache/web/cas/${absent}`]) {
        expect(await earlyResponse(caller, line, { 'content-length': `${sizeBytes}` }, randomBytes(9))).toContain(
          cause,
        );
      }
      await expect(assemble(caller)).rejects.toThrow(cause);
      const resourceName = `uploads/1/compressed-blobs/zstd/${absent}/${sizeBytes}`;
      await expect(
        caller.rpc(ByteStream).write(messages({ resourceName, data: unsizedFrame(new Uint8Array(mib)) })),
      ).rejects.toThrow(cause);
      const splice = { blobDigest: { hash: absent, sizeBytes }, chunkDigests: Array(512).fill(remoteDigest(chunk)) };
      await expect(caller.rpc(ContentAddressableStorage).spliceBlob(splice)).rejects.toThrow(cause);
    }
    const file = { name: 'web/a' };
    await expect(assemble(root, { file })).rejects.toThrow('size of this cache');
    const digest = { blake3: randomBytes(32), sizeBytes: BigInt(8 * mib) };
    await expect(assemble(root, { file, digest })).rejects.toThrow('quota');
  });

  it('is refused by the replicas of a cluster', async () => {
    const flags = ['--max-size', '16MiB', '--workers', '1'];
    const cluster = await RaftProcesses.start(await testDirectory(), 3, { flags });
    onTestFinished(async () => void (await cluster.stop()));
    const caller = { url: cluster.urls[0]!, token: undefined };
    for (const line of ['POST /blobs', `PUT /blobs/${absent}`]) {
      const response = () => earlyResponse(caller, line, { 'content-length': 512 * mib }, randomBytes(4 * mib));
      await expect.poll(response).toContain('size of this cache');
    }
  });

  it.each([0, 1])('includes a blob above --max-blob-size, but no file, with %i workers', async (workers) => {
    const blobBytesMax = 100_000;
    const { root } = await start({}, { cache: { ...cache, blobBytesMax }, workers });
    const [fitting, large] = [randomBytes(blobBytesMax), randomBytes(blobBytesMax + 1)];
    for (const line of ['POST /blobs', 'PUT /cache/web/key', `PUT /cas/${remoteDigest(large).hash}`]) {
      expect(await root.status(line, large), line).toBe(413);
    }
    expect(await earlyResponse(root, 'PUT /cache/web/key', {}, randomBytes(mib))).toContain('--max-blob-size');
    const requests = [large, fitting].map((data) => ({ digest: remoteDigest(data), data }));
    const { responses } = await root.rpc(ContentAddressableStorage).batchUpdateBlobs({ requests });
    expect(responses.map(({ status }) => status?.code)).toEqual([Code.ResourceExhausted, 0]);
    const write = {
      resourceName: `uploads/a/blobs/${remoteDigest(large).hash}/${large.length}`,
      data: large,
      finishWrite: true,
    };
    await expect(root.rpc(ByteStream).write(messages(write))).rejects.toMatchObject({ code: Code.FailedPrecondition });
    const { cacheCapabilities } = await root.rpc(Capabilities).getCapabilities({});
    expect(cacheCapabilities?.maxCasBlobSizeBytes).toBe(BigInt(blobBytesMax));
    await storeFile(root, 'file', randomBytes(2 * mib));
  });

  it('is cut off at the quota if its size is unknown', async () => {
    const { root } = await start({ web: 100_000 });
    const content = randomBytes(mib);
    const form = formOf({ name: 'web/a', content }).subarray(0, mib);
    expect(await earlyResponse(root, 'POST /api/v1/files', formHeaders, form)).toContain('quota');
    for (const line of ['PUT /cache/web/a', `PUT /lfs/web/objects/${absent}`]) {
      expect(await earlyResponse(root, line, {}, content)).toContain('quota');
    }
    await storeFile(root, 'web/a', randomBytes(100_000));
  });

  it('is accepted if it deduplicates', async () => {
    const { root, web } = await start({ web: 2 * mib }, { cache });
    await storeFile(root, 'zeros', new Uint8Array(20 * mib));
    const chunk = randomBytes(mib);
    await web.http(`PUT /cache/web/cas/${remoteDigest(chunk).hash}`, chunk);
    const blobDigest = remoteDigest(Buffer.concat(Array(20).fill(chunk)));
    await web
      .rpc(ContentAddressableStorage)
      .spliceBlob({ blobDigest, chunkDigests: Array(20).fill(remoteDigest(chunk)) });
  });

  it("is measured by the largest of the caller's quotas", async () => {
    const { scoped } = await start({ web: 1000, mobile: 3000 });
    const both = await scoped({ web: ['write'], mobile: ['cache'] });
    const free = await scoped({ web: ['write'], other: ['write'] });
    const post = (caller: TeamCaller, size: number) => caller.status('POST /blobs', randomBytes(size));
    expect([await post(both, 3000), await post(both, 3001), await post(free, 3001)]).toEqual([201, 507, 201]);
  });
});

it('a compressed ByteStream write has no ratio limit, but stops when its client leaves', async () => {
  const client = new AbortController();
  const message = Buffer.concat(Array(80).fill(unsizedFrame(new Uint8Array(mib))));
  const pieces = decompressedUpload(messages(message), { ...emptyDigest, size: 80 * mib }, undefined, client.signal);
  const read = async () => {
    let bytes = 0;
    for await (const { length } of pieces) {
      bytes += length;
      if (bytes > 75 * mib) client.abort();
    }
  };
  await expect(read()).rejects.toMatchObject({ code: 'canceled' });
});

it('a named sync learns of the quota before it uploads, unless its tree is unchanged', async () => {
  const { root, web } = await start({ web: 10_000 });
  const directory = await testDirectory();
  const sync = (...exclude: string[]) => web.client.sync(directory, { name: 'web/site', cache: false, exclude });
  await writeFile(join(directory, 'a'), randomBytes(6000));
  await writeFile(join(directory, 'b'), randomBytes(6000));
  await expect(sync()).rejects.toMatchObject({ code: 'no_space' });
  expect((await root.client.usage()).blobs).toBe(0);
  expect([(await sync('b')).version, (await sync('b')).version]).toEqual([1, 1]);
});

it('an unfinished upload counts in its quota once, is listed, and can be aborted', async () => {
  lowerLimits(fileLimits, { uploadIdleMilliseconds: 3600_000 });
  const { web, access, cairn } = await start({ web: 4 * mib });
  const bytes = randomBytes(3 * mib);
  const id = await beginUpload(web, 'web/a', bytes, 4 * mib);
  await expect.poll(async () => (await access.namespaces())[0]!.namedBytes).toBe(4 * mib);
  await expect(beginUpload(web, 'web/b', bytes)).rejects.toThrow('quota');
  expect((await cairn('du')).stdout).toMatch(/iB\tupload\tweb\/a\n/);
  expect((await cairn('file', 'uploads')).stdout).toMatch(new RegExp(`^${id}\t${3 * mib}\t${4 * mib}\t.*\tweb/a\n$`));
  await cairn('file', 'abort', id);
  await expect.poll(async () => (await access.namespaces())[0]!.namedBytes).toBe(0);
  await created(web.http(`POST /api/v1/uploads/${await beginUpload(web, 'web/b', bytes)}/complete`));
});

it('an upload that starts over replaces the unfinished one, only if that makes it fit', async () => {
  lowerLimits(fileLimits, { uploadIdleMilliseconds: 100 });
  const { web, cairn } = await start({ web: 4 * mib });
  const bytes = randomBytes(2 * mib);
  const listed = async () => (await cairn('file', 'uploads')).stdout.match(/^\S+/gm);
  const first = await beginUpload(web, 'web/a', bytes, 3 * mib);
  await expect(beginUpload(web, 'web/a', bytes, 5 * mib)).rejects.toThrow('quota');
  expect(await listed()).toEqual([first]);
  const second = await beginUpload(web, 'web/a', bytes, 3 * mib);
  expect(await listed()).toEqual([second]);
});

it('a file or a named tree above the size of the cache is refused before it evicts anything', async () => {
  const { root } = await start({}, { cache: { ...cache, bytesMax: mib } });
  const directory = await testDirectory();
  for (const name of 'abc') await writeFile(join(directory, name), randomBytes(mib / 2));
  const refusal = 'exceed the size of this cache';
  await expect(beginUpload(root, 'a', randomBytes(1000), 2 * mib)).rejects.toThrow(refusal);
  await expect(root.client.sync(directory, { name: 'site', cache: false })).rejects.toThrow(refusal);
  expect((await root.client.usage()).blobs).toBe(0);
});

describe('a quota', () => {
  it('charges a minimum for each row', async () => {
    const { web, access } = await start({});
    const kinds = [
      'POST /api/v1/files',
      'POST /api/v1/uploads',
      'TreeService/SetNamedTree',
      'RetentionService/AddPin',
      'PUT /streams/{key...}',
      'PUT /lfs/{repository...}/objects/{oid}',
    ];
    const lock = (caller: TeamCaller, name: string) =>
      created(
        caller.http(`POST /lfs/${name}/locks`, { path: 'a' }, { 'content-type': 'application/vnd.git-lfs+json' }),
      );
    const writes = [...kinds.map((kind) => floods.find(({ rules }) => rules.includes(kind))!.write), lock];
    for (const [index, write] of writes.entries()) {
      await write(web, `web/${index}/a`, randomBytes(1));
      await access.setNamespace({ namespace: `web/${index}`, quotaBytes: 2000 });
      await expect(write(web, `web/${index}/b`, randomBytes(1))).rejects.toThrow('quota');
    }
    await access.setNamespace({ namespace: 'web/keys', quotaBytes: 200 });
    for (const key of 'ab') await web.http(`PUT /cache/web/keys/${key}`, '');
    await expect.poll(async () => (await access.namespaces()).at(-1)!.evicted?.keys).toBe(1);
  });

  it('cannot be avoided by pinning a manifest that understates its chunk', async () => {
    const { root } = await start({ web: 2000 });
    const hash = await storeManifest(root, randomBytes(10_000), 512);
    await expect(root.rpc(RetentionService).addPin({ name: 'web/a', hash })).rejects.toThrow('failed_precondition');
  });

  it('with * applies to each namespace by itself, unless that has its own', async () => {
    const { web } = await start({ 'web/pr/*': 5000, 'web/pr/3': 9000 });
    await web.http('PUT /cache/web/pr/2/key', randomBytes(3000));
    await storeFile(web, 'web/pr/1/a', randomBytes(5000));
    await expect(storeFile(web, 'web/pr/1/b', randomBytes(1))).rejects.toThrow('quota');
    await storeFile(web, 'web/pr/3/a', randomBytes(9000));
    await created(web.http('PUT /cache/web/pr/1/key', randomBytes(3000)));
    await expect.poll(() => web.status('HEAD /cache/web/pr/1/key')).toBe(404);
    expect(await web.status('HEAD /cache/web/pr/2/key')).toBe(200);
  });

  it('is reported while its names leave no space for cache keys', async () => {
    const { web, access, cairn } = await start({ web: 5000 });
    // Listing the namespaces starts a pass.
    const status = () => access.namespaces().then(async () => (await cairn('status', '--json')).stdout);
    const id = await storeFile(web, 'web/a', randomBytes(5000));
    await web.http('PUT /cache/web/key', 'value');
    await expect.poll(status).toContain('quota_crowded');
    await web.http(`DELETE /api/v1/files/${id}`);
    await expect.poll(status).not.toContain('quota_crowded');
  });
});
