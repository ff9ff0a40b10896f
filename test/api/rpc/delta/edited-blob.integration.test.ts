import { existsSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Code, createClient } from '@connectrpc/connect';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Digest, formatHash, hashHex } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { mib } from '../../../../src/base/units.js';
import { connect } from '../../../../src/client/client.js';
import { encodeDigest } from '../../../../src/client/transport/wire.js';
import { ChunkList } from '../../../../src/format/delta/chunk-list.js';
import { DeltaService } from '../../../../src/gen/cairn/v1/delta_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../../../src/server/config/config.js';
import { AdmittingStore } from '../../../../src/store/cas/admitting-store.js';
import { outboardPath } from '../../../../src/store/cas/outboards/outboard-paths.js';
import { sequence } from '../../../conformance/wire-blobs.js';
import { allProtocols } from '../../../conformance/wire-protocols.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { noise, smallEdits, spliced } from '../../../support/content/edits.js';
import { all } from '../../../support/content/trees.js';
import { flipInLog } from '../../../support/disk/damage-blobs.js';
import { runCairn } from '../../../support/processes/cairn-process.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { serve } from '../../../support/servers/served.js';

const size = 10 * mib;
const first = noise(1, size);
const second = spliced(first, mib, 'edit', 4);
const directory = suiteDirectory('edited-blob');
let serversCount = 0;

/** A server that has the first version. */
async function start(settings: Partial<ServerConfig> = {}) {
  const data = join(directory, `${serversCount++}`);
  const { server, url } = await serve(undefined, { data, ...settings });
  const client = connect(url);
  const connection = allProtocols.find(({ name }) => name === 'gRPC, binary, HTTP/2')!.connect(url);
  onTestFinished(async () => {
    client.close();
    await connection.close();
    await server.close();
  });
  const service = createClient(DeltaService, connection.transport);
  const chunksOf = async (bytes: Buffer) =>
    new ChunkList((await service.listChunks({ content: blobOf(digestBlob(bytes)) })).chunks);
  /** Returns the number of bytes sent. */
  const edit = async (base: Buffer, bytes: Buffer) => {
    const { sentBytes } = client.traffic();
    const { digest } = await client.put(bytes, { like: digestBlob(base) });
    expect(bytes.equals(await client.bytes(digest))).toBe(true);
    return client.traffic().sentBytes - sentBytes;
  };
  const shareTwo = async () => {
    await edit(first, second);
    await server.runTasks();
    expect((await client.usage()).storedBytes).toBeLessThan(1.3 * size);
  };
  await client.put(first);
  return {
    data,
    server,
    client,
    service,
    chunksOf,
    edit,
    shareTwo,
    run: (...args: string[]) => runCairn(args, { server: url }),
  };
}

const blobOf = ({ hash }: Digest) => ({ kind: { case: 'blob' as const, value: hash } });
const reuse = (start: number, end: number) => ({
  steps: [{ baseStart: BigInt(start), length: BigInt(end - start), reusesChunks: true }],
});
const headerFor = (digest: Digest) => ({
  header: { base: blobOf(digestBlob(second)), digest: encodeDigest(digest), sharedBytes: BigInt(size) },
});

it('stores the first version whole, shares it after an edit, and frees all chunks in the end', async () => {
  const { client, chunksOf, edit, shareTwo, run } = await start({ workers: 1 });
  expect((await chunksOf(first)).count).toBe(0);
  await shareTwo();
  const versions = [first, second];
  for (const change of Object.values(smallEdits)) {
    const [base, before] = [versions.at(-1)!, (await client.usage()).storedBytes!];
    versions.push(change(base));
    expect(await edit(base, change(base))).toBeLessThan(mib / 8);
    expect((await client.usage()).storedBytes! - before).toBeLessThan(2 * mib);
  }
  expect((await client.usage()).bytes).toBe(versions.reduce((sum, { length }) => sum + length, 0));
  await client.delete(versions.map((bytes) => digestBlob(bytes)));
  await run('gc');
  expect(await client.usage()).toMatchObject({ blobs: 0 });
});

it('writes the outboard of a large edit in its one read, and none for a refused edit', async () => {
  lowerLimits(storeLimits, { lazyOutboardBlobBytesMax: mib });
  const [edited, whole] = [await start({ workers: 0 }), await start({ workers: 0 })];
  const third = spliced(second, 5 * mib, 'more', 0);
  await edited.shareTwo();
  await edited.edit(second, third);
  const { digest } = await whole.client.put(third);
  expect(await readFile(outboardPath(edited.data, digest.hash))).toEqual(
    await readFile(outboardPath(whole.data, digest.hash)),
  );
  for (const wrong of [noise(2, size), noise(2, size - mib)].map((bytes) => digestBlob(bytes))) {
    const assembling = all(edited.service.assemble(sequence([headerFor(wrong), reuse(0, size)])));
    await expect(assembling).rejects.toMatchObject({ code: Code.InvalidArgument });
    expect(existsSync(outboardPath(edited.data, wrong.hash))).toBe(false);
  }
  await expect.poll(() => readdir(join(edited.data, 'temp'))).toEqual([]);
});

it.each([{ chunkSharing: false }])('writes the blob whole with %o', async (settings) => {
  const { chunksOf, edit } = await start(settings);
  expect(await edit(first, second)).toBeLessThan(mib / 8);
  expect((await chunksOf(second)).count).toBe(0);
});

it('writes a blob whole if its edits leave no chunk to share', async () => {
  const { chunksOf, edit } = await start();
  const scattered = Buffer.from(first);
  for (let at = 0; at < size; at += mib / 4) scattered.write('edit', at);
  expect(await edit(first, scattered)).toBeLessThan(size / 4);
  expect((await chunksOf(scattered)).count).toBe(0);
});

it('applies the size limit of a cache', async () => {
  const { edit } = await start({
    cache: { bytesMax: 100 * mib, keepSeconds: 60, whenFull: 'evict', blobBytesMax: size },
  });
  await expect(edit(first, smallEdits.append!(first))).rejects.toMatchObject({ code: 'too_large' });
});

it('gives an edited blob a path, keeps that file, and writes its next edit whole', async () => {
  const { chunksOf, edit, shareTwo, run } = await start();
  const pathOf = async (bytes: Buffer) => `${(await run('path', formatHash(digestBlob(bytes).hash))).stdout}`.trim();
  await shareTwo();
  const path = await pathOf(second);
  const third = smallEdits.overwrite!(second);
  expect(await edit(second, third)).toBeLessThan(mib / 8);
  expect((await chunksOf(third)).count).toBe(0);
  await run('gc');
  expect(second.equals(await readFile(path))).toBe(true);
});

it('finds the constant part of a whole base, wherever its period begins', async () => {
  const { client, run } = await start();
  const base = Buffer.concat([noise(3, 100_001), Buffer.alloc(36 * mib, '0123456789abcdef')]);
  const { digest } = await client.put(base);
  const path = join(directory, 'constant');
  await writeFile(path, spliced(base, 10, 'edit', 4));
  const { stderr } = await run('put', path, '--like', formatHash(digest.hash), '--compression', 'never', '--json');
  expect(JSON.parse(stderr).transfer.sentBytes).toBeLessThan(mib / 8);
});

it('finds damaged chunks, which the client sends again', async () => {
  const { data, client, edit, shareTwo, run } = await start();
  await shareTwo();
  for (const at of [4 * mib, 7 * mib]) await flipInLog(data, second.subarray(at, at + 64));
  expect(await edit(second, smallEdits.append!(second))).toBeLessThan(size / 3);
  await run('gc');
  expect(await client.missing([digestBlob(first), digestBlob(second)])).toEqual([]);
});

it('stores nothing if the chunks have another digest', async () => {
  const { client, service, shareTwo } = await start();
  await shareTwo();
  const other = digestBlob(noise(2, size));
  async function* requests() {
    yield* [headerFor(other), reuse(0, size)];
  }
  await expect(all(service.assemble(requests()))).rejects.toThrow(/invalid_argument/);
  expect(await client.missing([other])).toEqual([other]);
});

it.each(['chunked', 'whole'])('outlasts the deletion of its %s base during the call', async (form) => {
  const { client, service, shareTwo, run } = await start();
  await (form === 'chunked' ? shareTwo() : client.put(second));
  const added = [3, 4, 5, 6, 7, 8].map((seed) => noise(seed, mib));
  const third = Buffer.concat([...added, second]);
  const { blobs } = await client.usage();
  async function* requests() {
    yield* [headerFor(digestBlob(third)), ...added.map((data) => ({ steps: [{ length: BigInt(mib) }], data }))];
    await expect.poll(async () => (await client.usage()).blobs).toBeGreaterThan(blobs);
    await client.delete([digestBlob(first), digestBlob(second)]);
    await run('gc');
    yield reuse(0, size);
  }
  await all(service.assemble(requests()));
  await run('gc');
  expect(third.equals(await client.bytes(digestBlob(third)))).toBe(true);
});

it('does not rely on a damaged chunk in a bucket for bytes that it has received', async () => {
  const objects = new MemoryObjectStore();
  const bucket = { url: 's3://test', cacheBytesMax: 64 * mib, objects };
  const before = await start({ bucket });
  await before.shareTwo();
  await before.server.close();
  // Only the first version has this chunk.
  for (const object of objects.objects.values()) {
    const at = Buffer.from(object.buffer, object.byteOffset, object.length).indexOf(first.subarray(mib, mib + 64));
    if (at >= 0) object[at]! ^= 1;
  }
  await rm(join(before.data, 'bucket'), { recursive: true });
  const after = await start({
    data: before.data,
    bucket: { ...bucket, objects: new MemoryObjectStore(objects.objects) },
  });
  await after.edit(second, smallEdits.append!(first));
});

it.each(['put', 'putMany'])('%s sends the whole blob if only its first edit lacks space', async (method) => {
  const { client } = await start({ workers: 0 });
  const write = vi.spyOn(AdmittingStore.prototype, 'write').mockRejectedValueOnce(new CairnError('no_space', 'full'));
  onTestFinished(() => write.mockRestore());
  const [like, digest] = [digestBlob(first), digestBlob(second)];
  if (method === 'put') await client.put(second, { like });
  else await client.putMany([{ digest, open: () => second, like: async () => like }]);
  expect(write.mock.calls.map(([, options]) => options?.asChunks !== undefined)).toEqual([true, false]);
  expect(second.equals(await client.bytes(digest))).toBe(true);
});

it('downloads the base of a first edit twice from a bucket', async () => {
  const image = noise(4, 24 * mib);
  const like = digestBlob(image);
  let downloadedBytes = 0;
  const objects = new (class extends MemoryObjectStore {
    override async get(...args: Parameters<MemoryObjectStore['get']>) {
      const bytes = await super.get(...args);
      if (args[0].includes(hashHex(like.hash))) downloadedBytes += bytes?.length ?? 0;
      return bytes;
    }
  })();
  const { client, chunksOf } = await start({ bucket: { url: 's3://test', cacheBytesMax: 4 * mib, objects } });
  await client.put(image);
  await client.put(smallEdits.insertion!(image), { like });
  await expect.poll(async () => (await chunksOf(image)).bytes).toBe(image.length);
  expect(downloadedBytes / image.length).toBeGreaterThan(1);
  expect(downloadedBytes / image.length).toBeLessThan(2.1);
});

it('lists the stored chunks of a blob although files have chunks that cannot be listed', async () => {
  const { chunksOf, shareTwo } = await start({ chunking: { kind: 'fixed', chunkBytes: 64 * mib } });
  await shareTwo();
  expect((await chunksOf(second)).bytes).toBe(size);
});

it('fetches no chunk list for a file that equals its base', async () => {
  const [{ client }, path] = [await start(), join(directory, 'unchanged')];
  await writeFile(path, first);
  const { receivedBytes } = client.traffic();
  expect((await client.putFile(path, { like: digestBlob(first) })).existed).toBe(true);
  expect(client.traffic().receivedBytes - receivedBytes).toBeLessThan(4000);
});
