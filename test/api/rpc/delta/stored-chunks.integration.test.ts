import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { MessageInitShape } from '@bufbuild/protobuf';
import { type ConnectError, createClient } from '@connectrpc/connect';
import { beforeEach, expect, it, vi } from 'vitest';
import { reusableChunks } from '../../../../src/api/rpc/delta/stored-chunks.js';
import { kib, mib } from '../../../../src/base/units.js';
import { FileClient, parseHash } from '../../../../src/client/client.js';
import { codeOfCall } from '../../../../src/client/transport/error-codes.js';
import { encodeDigest } from '../../../../src/client/transport/wire.js';
import type { Chunk } from '../../../../src/format/chunk/chunk.js';
import { encodeBranch, encodeLeaf } from '../../../../src/format/chunk/manifest-node.js';
import { loadManifestNode } from '../../../../src/format/chunk/manifest-reader.js';
import { ChunkList } from '../../../../src/format/delta/chunk-list.js';
import { type AssembleRequestSchema, DeltaService } from '../../../../src/gen/cairn/v1/delta_service_pb.js';
import { digestBlob, hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { allProtocols } from '../../../conformance/wire-protocols.js';
import { noise, randomEdit, smallEdits } from '../../../support/content/edits.js';
import { all } from '../../../support/content/trees.js';
import { runCairn } from '../../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { serve, WatchedStore } from '../../../support/servers/served.js';
import { itRandom } from '../../../support/simulation/it-random.js';

type Request = MessageInitShape<typeof AssembleRequestSchema>;

const bytes = noise(1, 2 * mib);
const directory = suiteDirectory('stored-chunks');
let store: WatchedStore;
let url: string;
let service: ReturnType<typeof createClient<typeof DeltaService>>;
let files: FileClient;
let chunks: readonly Chunk[];
let base: ReturnType<typeof manifestBase>;
let readBytes: number;

beforeEach(async () => {
  store = new WatchedStore();
  const served = await serve(store, { chunking: { kind: 'fastcdc', averageBytes: 64 * kib } });
  url = served.url;
  const connection = allProtocols.find(({ name }) => name === 'gRPC, binary, HTTP/2')!.connect(url);
  service = createClient(DeltaService, connection.transport);
  files = new FileClient({ addresses: [url] });
  await files.upload('base', bytes);
  const root = parseHash((await files.info('base')).manifest!);
  base = manifestBase(root);
  ({ chunks } = (await loadManifestNode(store, root)) as { chunks: readonly Chunk[] });
  readBytes = 0;
  store.onRead = ({ start, end }) => {
    readBytes += end - start;
  };
  return async () => {
    files.close();
    await connection.close();
    await served.server.close();
  };
});

const manifestBase = (value: Uint8Array) => ({ kind: { case: 'manifest' as const, value } });
const reuse = (start: number, end: number) => ({
  steps: [{ baseStart: BigInt(start), length: BigInt(end - start), reusesChunks: true }],
});

/** For a new file with the content of the base. */
function first(changes: object = {}): Request {
  const blake3 = hashBytes(Buffer.concat(chunks.map(({ digest }) => digest.hash)));
  return {
    header: { base, file: { name: 'new' }, chunksDigest: { blake3, sizeBytes: BigInt(bytes.length) }, ...changes },
  };
}

/** Returns the error code. A function runs between two messages. */
function assemble(...requests: (Request | (() => Promise<void>))[]): Promise<string> {
  async function* stream() {
    for (const request of requests) {
      if (typeof request === 'function') await request();
      else yield request;
    }
  }
  return all(service.assemble(stream())).then(
    () => 'ok',
    ({ code, metadata }: ConnectError) => codeOfCall(code, metadata.get('cairn-error')),
  );
}

it.each(Object.entries(smallEdits))('reads only a few chunks for an %s', async (_, edit) => {
  const { sentBytes } = files.traffic();
  await files.upload('base', edit(bytes));
  expect(readBytes).toBeLessThan(bytes.length / 4);
  expect(files.traffic().sentBytes - sentBytes).toBeLessThan(64 * kib);
  expect(edit(bytes).equals(await files.download('base'))).toBe(true);
});

itRandom('gives any edit the manifest of a whole upload', 5, async (random) => {
  await files.upload('base', bytes);
  let [edited, reusedBytes] = [bytes, 0];
  for (let count = random.between(1, 3); count > 0; count--) edited = randomEdit(random, edited);
  await files.upload('base', edited, {
    onReused(count) {
      reusedBytes += count;
    },
  });
  await fetch(`${url}/files/whole`, { method: 'PUT', body: new Uint8Array(edited) });
  expect(reusedBytes).toBeGreaterThan(0);
  expect((await files.info('base')).manifest).toBe((await files.info('whole')).manifest);
});

it('reads only a few chunks for `file put -r` and `file get -r` after an edit in place', async () => {
  const [source, copy, image] = [join(directory, 'source'), join(directory, 'copy'), noise(3, 9 * mib)];
  const transfer = async () => {
    writeFileSync(join(source, 'image'), image);
    readBytes = 0;
    await runCairn(['file', 'put', '-r', source, '--name', 'images'], { server: url });
    await runCairn(['file', 'get', '-r', 'images', '-o', copy, '--overwrite'], { server: url });
    expect(image.equals(readFileSync(join(copy, 'image')))).toBe(true);
    return [readBytes < image.length / 4, (await files.info('images/image')).version];
  };
  mkdirSync(source);
  await transfer();
  for (const at of [0, 5 * mib]) image.write('edit', at);
  expect([await transfer(), await transfer()]).toEqual([
    [true, 2],
    [true, 2],
  ]);
  const leaf = await loadManifestNode(store, parseHash((await files.info('images/image')).manifest!));
  await store.delete([(leaf as { chunks: readonly Chunk[] }).chunks[3]!.digest.hash]);
  expect(await transfer()).toEqual([true, 3]);
});

itRandom('downloads any edit of a large file by its stored chunks', 3, async (random) => {
  const [like, old] = [join(directory, 'old'), noise(4, 9 * mib)];
  const edited = randomEdit(random, randomEdit(random, old));
  writeFileSync(like, old);
  await files.upload('large', edited);
  readBytes = 0;
  expect(edited.equals(await files.download('large', { like }))).toBe(true);
  expect(readBytes).toBeLessThan(old.length / 3);
});

it('sends few bytes to name a local file that the server has as a blob', async () => {
  const [path, content] = [join(directory, 'blob'), noise(5, 17 * mib)];
  writeFileSync(path, content);
  await store.write(content);
  const { sentBytes } = files.traffic();
  await files.upload('named', pathToFileURL(path));
  expect(files.traffic().sentBytes - sentBytes).toBeLessThan(8 * kib);
});

it('keeps reused chunks from GC, although their file is deleted during the upload', async () => {
  const boundary = chunks[0]!.digest.size;
  const { digest: garbage } = await store.write(noise(2, 100), { collectable: true });
  const collect = async () => {
    await expect.poll(() => readBytes).toBeGreaterThan(boundary);
    await fetch(`${url}/files/base`, { method: 'DELETE' });
    await runCairn(['gc'], { server: url });
  };
  expect(await assemble(first(), reuse(0, boundary), collect, reuse(boundary, bytes.length))).toBe('ok');
  expect([await files.find('base'), ...(await store.stat([garbage.hash]))]).toEqual([undefined, undefined]);
  expect(bytes.equals(await files.download('new'))).toBe(true);
});

it('lists a lost chunk without its hash, and refuses to reuse it', async () => {
  await store.delete([chunks[3]!.digest.hash]);
  const list = new ChunkList((await service.listChunks({ content: base })).chunks);
  expect(chunks.filter((_, index) => list.isLost(index))).toEqual([chunks[3]]);
  expect(await assemble(first(), reuse(0, bytes.length))).toBe('conflict');
});

it('stores nothing that it cannot verify', async () => {
  const [whole, digest] = [reuse(0, bytes.length), encodeDigest(digestBlob(bytes))];
  const forged = async (change: (chunk: Chunk, index: number) => Chunk) => ({
    base: manifestBase((await store.write(encodeLeaf(chunks.map(change)))).digest.hash),
  });
  const resized = (chunk: Chunk, index: number) => ({
    ...chunk,
    digest: { ...chunk.digest, size: chunk.digest.size + ([0, 1, -1][index] ?? 0) },
  });
  await store.write(bytes);
  for (const [label, code, changes, body] of [
    ['another hash', 'digest_mismatch', { chunksDigest: digest }, whole],
    ['too few chunks', 'digest_mismatch', {}, reuse(0, chunks[0]!.digest.size)],
    ['a split chunk', 'invalid_argument', {}, reuse(1, bytes.length)],
    ['no offset', 'invalid_argument', {}, { steps: [{ length: 1n, reusesChunks: true }], data: Uint8Array.of(1) }],
    ['both digests', 'invalid_argument', { digest }, whole],
    ['a digest of the bytes', 'invalid_argument', { digest, chunksDigest: undefined }, whole],
    ['a blob', 'invalid_argument', { file: undefined }, whole],
    ['a blob as the base', 'invalid_argument', { base: { kind: { case: 'blob', value: digest.blake3 } } }, whole],
    ['too many replicas', 'failed_precondition', { copiesMin: 2 }, whole],
    ['wrong sizes in the base', 'corrupt', await forged(resized), whole],
    ['wrong checksums in the base', 'corrupt', await forged((chunk) => ({ ...chunk, sha256: digest.blake3 })), whole],
  ] satisfies [string, string, object, Request][]) {
    expect(await assemble(first(changes), body), label).toBe(code);
  }
  expect(await files.find('new')).toBeUndefined();
});

const named = (list: readonly Pick<Chunk, 'digest'>[], changes: object = {}) => ({
  steps: [
    {
      length: BigInt(list.reduce((sum, { digest }) => sum + digest.size, 0)),
      chunks: list.map(({ digest }) => encodeDigest(digest)),
      ...changes,
    },
  ],
});

it('builds a file without a base from stored chunks, with their checksums, and adds a version each time', async () => {
  expect((await service.listChunks({})).chunking).toEqual({ case: 'averageBytes', value: 64 * kib });
  for (const version of [1, 2]) {
    expect(await assemble(first({ base: undefined }), named(chunks.slice(0, 3)), named(chunks.slice(3)))).toBe('ok');
    expect(await files.info('new')).toMatchObject({ version, manifest: (await files.info('base')).manifest });
  }
  expect(store.openHandles).toBe(0);
});

it('refuses named chunks that are missing, or do not fit their step', async () => {
  const without = { base: undefined };
  const [short, absent] = [await store.write(noise(5, kib)), { digest: digestBlob(noise(6, 8 * kib)) }];
  const long = { digest: { ...absent.digest, size: 4 * mib + 1 } };
  const ofSize = (size: number) => ({ ...without, chunksDigest: encodeDigest({ ...absent.digest, size }) });
  for (const [label, code, changes, body] of [
    ['another order', 'digest_mismatch', without, named(chunks.toReversed())],
    ['a missing chunk', 'not_found', without, named([absent])],
    ['a base', 'invalid_argument', {}, named(chunks)],
    ['a blob', 'invalid_argument', { ...without, file: undefined }, named(chunks)],
    ['an offset', 'invalid_argument', without, named(chunks, { baseStart: 0n })],
    ['another length', 'invalid_argument', without, named(chunks, { length: 5000n })],
    ['a short chunk', 'invalid_argument', without, named([short, chunks[0]!])],
    ['a long chunk', 'invalid_argument', ofSize(8 * mib), named([long])],
    ['too many', 'too_large', ofSize(1024 * mib), named(Array(1025).fill(chunks[0]))],
    ['a copy', 'out_of_range', without, { steps: [{ baseStart: 0n, length: 5000n }] }],
  ] satisfies [string, string, object, Request][]) {
    expect.soft(await assemble(first(changes), body), label).toBe(code);
  }
  expect(await files.find('new')).toBeUndefined();
});

it('refuses at once to reuse or to read terabytes from a manifest that repeats its children', async () => {
  const leaf = await store.write(encodeLeaf(Array(512).fill(chunks[0])));
  let child = { node: leaf.digest.hash, bytes: 512 * chunks[0]!.digest.size, chunkCount: 512 };
  for (const level of [1, 2]) {
    const { digest } = await store.write(encodeBranch(level, Array(512).fill(child)));
    child = { node: digest.hash, bytes: 512 * child.bytes, chunkCount: 512 * child.chunkCount };
  }
  const length = BigInt(child.bytes);
  const header = first({ base: manifestBase(child.node), chunksDigest: { blake3: child.node, sizeBytes: length } });
  expect(await assemble(header), 'the size alone is allowed').toBe('digest_mismatch');
  expect(await assemble(header, reuse(0, child.bytes))).toBe('too_large');
  expect(await assemble(header, { steps: [{ baseStart: 0n, length }] })).toBe('too_large');
});

it('counts the reused chunks of all steps, and stops when the call is canceled', async () => {
  const manifest = {
    root: parseHash((await files.info('base')).manifest!),
    bytes: bytes.length,
    chunkCount: chunks.length,
  };
  const [call, whole] = [new AbortController(), { start: 0, end: bytes.length }];
  const chunksIn = reusableChunks(store, manifest, call.signal, chunks.length);
  await all(chunksIn(whole));
  await expect(all(chunksIn(whole))).rejects.toMatchObject({ code: 'too_large' });
  call.abort();
  await expect(all(chunksIn(whole))).rejects.toMatchObject({ code: 'canceled' });
});

it('fails if a file that equals a blob changes after it was read', async () => {
  const path = join(directory, 'equal');
  writeFileSync(path, bytes);
  await store.write(bytes);
  const stat = store.stat.bind(store);
  vi.spyOn(store, 'stat').mockImplementation((...args) => {
    writeFileSync(path, 'changed', { flag: 'r+' });
    return stat(...args);
  });
  await expect(files.upload('new', pathToFileURL(path))).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect(await files.find('new')).toBeUndefined();
});

it.each(['bytes', 'a Blob'])('fails if the content of %s changes after it was compared', async (kind) => {
  const edited = smallEdits.append!(bytes);
  // Like the Blob of a file whose time of modification hides a write.
  const blob = Object.assign(new Blob([new Uint8Array(edited)]), {
    slice: (start?: number, end?: number) => new Blob([new Uint8Array(edited.subarray(start, end))]),
  });
  const open = store.open.bind(store);
  vi.spyOn(store, 'open').mockImplementation((...args) => {
    if (Buffer.from(args[0]).equals(chunks.at(-1)!.digest.hash)) edited.write('changed');
    return open(...args);
  });
  await expect(files.upload('base', kind === 'bytes' ? edited : blob)).rejects.toMatchObject({
    code: 'digest_mismatch',
  });
  expect((await files.info('base')).version).toBe(1);
});
