// The tests of the Remote Execution API's cache.

import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { type Client, Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { storedMessageFieldsCountMax } from '../../../../src/api/gateway/remote-execution/read-message.js';
import { hashHex } from '../../../../src/base/digest.js';
import { callLimits } from '../../../../src/base/limits/call.js';
import {
  ActionCache,
  type ActionResultSchema,
  Capabilities,
  Compressor_Value,
  ContentAddressableStorage,
  DigestFunction_Value,
  DirectorySchema,
  TreeSchema,
} from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../../../src/gen/google/bytestream/bytestream_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { compress as compressAt, decompress } from '../../../../src/lib/zstd/zstd.js';
import { type Served, serve } from '../../../support/servers/served.js';

const { SHA256, BLAKE3 } = DigestFunction_Value;

const compress = (bytes: Uint8Array) => compressAt(bytes, 3);

function digestOf(data: Uint8Array, digestFunction = SHA256) {
  const hash =
    digestFunction === BLAKE3 ? hashHex(digestBlob(data).hash) : createHash('sha256').update(data).digest('hex');
  return { hash, sizeBytes: BigInt(data.length) };
}

const code = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: { code?: Code }) => Code[error.code ?? 0],
  );

export function remoteExecutionSuite({ fastPath = true, withLargeMessages = false } = {}): void {
  let data: string;
  let served: Served;
  let bytes: Client<typeof ByteStream>;
  let storage: Client<typeof ContentAddressableStorage>;
  let results: Client<typeof ActionCache>;
  let capabilities: Client<typeof Capabilities>;
  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'cairn-remote-'));
    served = await serve(undefined, { data, fastPath, gateways: ['bazel'] });
    // By default Node's client refuses to hold more than 10 MB for a connection.
    const transport = createGrpcTransport({ baseUrl: served.url, nodeOptions: { maxSessionMemory: 256 } });
    bytes = createClient(ByteStream, transport);
    storage = createClient(ContentAddressableStorage, transport);
    results = createClient(ActionCache, transport);
    capabilities = createClient(Capabilities, transport);
  });
  afterAll(async () => {
    await served.server.close();
    await rm(data, { recursive: true });
  });

  async function write(
    blob: Uint8Array,
    { name = '', pieceBytes = 16_384, digest = digestOf(blob), form = 'blobs', to = bytes } = {},
  ) {
    async function* requests() {
      const upload = `${name}uploads/${randomBytes(8).toString('hex')}`;
      const resourceName = `${upload}/${form}/${digest.hash}/${digest.sizeBytes}`;
      for (let at = 0; at === 0 || at < blob.length; at += pieceBytes) {
        const piece = blob.subarray(at, at + pieceBytes);
        const finishWrite = at + pieceBytes >= blob.length;
        yield { ...(at === 0 && { resourceName }), writeOffset: BigInt(at), finishWrite, data: piece };
      }
    }
    return (await to.write(requests())).committedSize;
  }

  async function read(resourceName: string, readOffset = 0n, readLimit = 0n): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    for await (const piece of bytes.read({ resourceName, readOffset, readLimit })) pieces.push(piece.data);
    return Buffer.concat(pieces);
  }

  it('advertises its digest functions, SHA-256 first', async () => {
    const { cacheCapabilities } = await capabilities.getCapabilities({});
    expect(cacheCapabilities?.digestFunctions).toEqual([SHA256, BLAKE3]);
  });

  it.each([1, 5000, 300_000, 3_000_000])('transfers a blob of %i bytes, and ranges of it', async (size) => {
    const blob = randomBytes(size);
    const { hash } = digestOf(blob);
    const missing = { instanceName: 'a/b', blobDigests: [digestOf(blob)] };
    expect((await storage.findMissingBlobs(missing)).missingBlobDigests).toHaveLength(1);
    expect(await write(blob, { name: 'a/b/' })).toBe(BigInt(size));
    expect(await write(blob)).toBe(BigInt(size));
    expect((await storage.findMissingBlobs(missing)).missingBlobDigests).toEqual([]);
    expect(blob.equals(await read(`a/b/blobs/${hash}/${size}`))).toBe(true);
    const [start, end] = [Math.floor(size / 3), Math.floor(size / 2)];
    const part = await read(`blobs/${hash}/${size}`, BigInt(start), BigInt(end - start));
    expect(part.equals(blob.subarray(start, end === start ? size : end))).toBe(true);
  });

  it('finds a blob by BLAKE3 if a client uploaded it that way', async () => {
    const blob = randomBytes(70_000);
    const digest = digestOf(blob, BLAKE3);
    expect(await write(blob, { digest: { ...digest, hash: `blake3/${digest.hash}` } })).toBe(70_000n);
    expect(blob.equals(await read(`blobs/blake3/${digest.hash}/70000`))).toBe(true);
    const asked = { blobDigests: [digest], digestFunction: BLAKE3 };
    expect((await storage.findMissingBlobs(asked)).missingBlobDigests).toEqual([]);
    expect((await storage.findMissingBlobs({ blobDigests: [digestOf(blob)] })).missingBlobDigests).toHaveLength(1);
  });

  it('refuses mismatched data and invalid resource names', async () => {
    const blob = randomBytes(100_000);
    const digest = digestOf(blob);
    expect(await code(write(blob.subarray(1), { digest }))).toBe('InvalidArgument');
    expect(await code(write(Buffer.concat([blob, blob]), { digest }))).toBe('InvalidArgument');
    expect(await code(read(`blobs/${digest.hash}/100000`))).toBe('NotFound');
    expect(await code(read('blobs/xyz/1'))).toBe('InvalidArgument');
    expect(await code(read(`compressed-blobs/deflate/${digest.hash}/100000`))).toBe('InvalidArgument');
    expect(await code(read(`compressed-blobs/zstd/${digest.hash}/100000`))).toBe('NotFound');
    expect(await code(read(`blobs/${digest.hash}/100000`, -1n))).toBe('OutOfRange');
  });

  it('reports a full cache with an error that Bazel does not retry', async () => {
    const other = await mkdtemp(join(tmpdir(), 'cairn-remote-'));
    const cache = { bytesMax: 2 ** 20, keepSeconds: 600 };
    const { server, url } = await serve(undefined, { data: other, fastPath, cache, gateways: ['bazel'] });
    const to = createClient(ByteStream, createGrpcTransport({ baseUrl: url }));
    const { cacheCapabilities } = await createClient(
      Capabilities,
      createGrpcTransport({ baseUrl: url }),
    ).getCapabilities({});
    expect(cacheCapabilities?.maxCasBlobSizeBytes).toBe(985_661n);
    expect(await write(randomBytes(600_000), { to })).toBe(600_000n);
    for (const size of [600_000, 2_000_000]) {
      expect(await code(write(randomBytes(size), { to }))).toBe('FailedPrecondition');
    }
    await server.close();
    await rm(other, { recursive: true });
  });

  it("takes an unnamed digest function for SHA-256, and reads batches of the advertised size, as Buck2's defaults need", async () => {
    const size = Number((await capabilities.getCapabilities({})).cacheCapabilities!.maxBatchTotalSizeBytes);
    const data = randomBytes(size);
    const blake3 = { hash: hashHex(digestBlob(data).hash), sizeBytes: BigInt(size) };
    expect(await code(write(data, { digest: blake3 }))).toBe('InvalidArgument');
    await write(data);
    const { responses } = await storage.batchReadBlobs({ digests: [digestOf(data)] });
    expect(data.equals(responses[0]!.data)).toBe(true);
  });

  it('transfers compressed blobs', async () => {
    expect((await capabilities.getCapabilities({})).cacheCapabilities).toMatchObject({
      supportedCompressors: [Compressor_Value.ZSTD],
      supportedBatchUpdateCompressors: [Compressor_Value.ZSTD],
    });
    for (const blob of [randomBytes(10), Buffer.alloc(3_000_000, randomBytes(70_000)), randomBytes(500_000)]) {
      const digest = digestOf(blob);
      const name = `${digest.hash}/${digest.sizeBytes}`;
      const sent = compress(blob);
      const upload = { form: 'compressed-blobs/zstd', digest };
      expect(await code(write(sent.subarray(1), upload))).toBe('InvalidArgument');
      expect(await code(write(compress(Buffer.concat([blob, blob])), upload))).toBe('InvalidArgument');
      expect(await write(sent, upload)).toBe(-1n);
      expect(await write(sent, upload)).toBe(-1n);
      // Bazel compresses each piece separately.
      const doubled = Buffer.concat([blob, blob]);
      expect(await write(Buffer.concat([sent, sent]), { ...upload, digest: digestOf(doubled) })).toBe(-1n);
      expect(doubled.equals(await read(`blobs/${digestOf(doubled).hash}/${doubled.length}`))).toBe(true);
      expect(blob.equals(await read(`blobs/${name}`))).toBe(true);
      expect(blob.equals(decompress(await read(`compressed-blobs/zstd/${name}`), blob.length))).toBe(true);
      expect(
        blob.subarray(5).equals(decompress(await read(`compressed-blobs/zstd/${name}`, 5n), blob.length - 5)),
      ).toBe(true);
      expect(await code(read(`compressed-blobs/zstd/${name}`, 0n, 1n))).toBe('InvalidArgument');
    }
    const [small, wrong] = [randomBytes(90), randomBytes(90)];
    const requests = [small, wrong].map((blob) => ({
      digest: digestOf(blob),
      data: compress(small),
      compressor: Compressor_Value.ZSTD,
    }));
    const { responses } = await storage.batchUpdateBlobs({ requests });
    expect(responses.map(({ status }) => status?.code)).toEqual([0, Code.InvalidArgument]);
    expect(small.equals(await read(`blobs/${digestOf(small).hash}/90`))).toBe(true);
  });

  it('compresses the blobs of a batch read that shrink, if the client accepts that', async () => {
    const [text, noise] = [Buffer.alloc(50_000, 'batch '), randomBytes(50_000)];
    await storage.batchUpdateBlobs({ requests: [text, noise].map((data) => ({ digest: digestOf(data), data })) });
    const digests = [digestOf(text), digestOf(noise)];
    const { responses } = await storage.batchReadBlobs({ digests, acceptableCompressors: [Compressor_Value.ZSTD] });
    expect(responses.map(({ compressor }) => compressor)).toEqual([Compressor_Value.ZSTD, Compressor_Value.IDENTITY]);
    expect(text.equals(decompress(responses[0]!.data, text.length))).toBe(true);
    expect(noise.equals(responses[1]!.data)).toBe(true);
    expect(text.equals((await storage.batchReadBlobs({ digests })).responses[0]!.data)).toBe(true);
  });

  it('sends the empty blob as one empty frame', async () => {
    const frames = await read(`compressed-blobs/zstd/${digestOf(new Uint8Array(0)).hash}/0`);
    expect([frames.length > 0, decompress(frames, 0).length]).toEqual([true, 0]);
  });

  it('transfers batches of small blobs, each with its own status', async () => {
    const blobs = [Buffer.alloc(0), randomBytes(10), randomBytes(90_000)];
    const requests = blobs.map((blob) => ({ digest: digestOf(blob), data: blob }));
    const wrong = { digest: digestOf(randomBytes(3)), data: randomBytes(3) };
    const { responses } = await storage.batchUpdateBlobs({ requests: [...requests, wrong] });
    expect(responses.map(({ status }) => status?.code)).toEqual([0, 0, 0, Code.InvalidArgument]);
    const digests = [...requests, wrong].map(({ digest }) => digest);
    const response = await storage.batchReadBlobs({ digests });
    expect(response.responses.map(({ status }) => status?.code)).toEqual([0, 0, 0, Code.NotFound]);
    for (const [index, blob] of blobs.entries()) expect(blob.equals(response.responses[index]!.data)).toBe(true);
  });

  describe('action results', () => {
    const action = digestOf(randomBytes(20));
    const update = (actionResult: MessageInitShape<typeof ActionResultSchema>, instanceName = 'i') =>
      results.updateActionResult({ instanceName, actionDigest: action, actionResult });
    const get = (instanceName = 'i') => results.getActionResult({ instanceName, actionDigest: action });

    it('are hits only in the same instance, and only if all outputs exist', async () => {
      const [output, inTree] = [randomBytes(50), randomBytes(60)];
      const tree = toBinary(
        TreeSchema,
        create(TreeSchema, { root: { files: [{ name: 'f', digest: digestOf(inTree) }] } }),
      );
      expect(await code(get())).toBe('NotFound');
      await update({
        outputFiles: [{ path: 'o', digest: digestOf(output) }],
        outputDirectories: [{ path: 'd', treeDigest: digestOf(tree) }],
      });
      for (const blob of [output, tree, inTree]) {
        expect(await code(get())).toBe('NotFound');
        await write(blob);
      }
      expect((await get()).outputFiles[0]?.path).toBe('o');
      expect(await code(get('another'))).toBe('NotFound');
      await update({});
      expect((await get()).outputFiles).toEqual([]);
    });

    it('may name a directory by its root alone, and need every blob below it', async () => {
      const file = randomBytes(70);
      const directory = (init: MessageInitShape<typeof DirectorySchema>) =>
        toBinary(DirectorySchema, create(DirectorySchema, init));
      const leaf = directory({ files: [{ name: 'f', digest: digestOf(file) }] });
      const root = directory({ directories: [{ name: 'd', digest: digestOf(leaf) }] });
      await update({ outputDirectories: [{ path: 'o', rootDirectoryDigest: digestOf(root) }] });
      for (const blob of [root, leaf, file]) {
        expect(await code(get())).toBe('NotFound');
        await write(blob);
      }
      expect(await code(get())).toBe('ok');
    });

    it('are misses if a tree is malformed', async () => {
      const notTree = Buffer.from([0x0a, 0x7f, 1]);
      await write(notTree);
      await update({ outputDirectories: [{ path: 'o', treeDigest: digestOf(notTree) }] });
      expect(await code(get())).toBe('NotFound');
    });

    it('are refused if they could never be a hit, and the earlier result stays', async () => {
      await update({});
      await expect(update({ outputFiles: [{ path: 'o' }] })).rejects.toThrow('the output "o" has no digest');
      await expect(update({ outputDirectories: [{ path: 'd' }] })).rejects.toThrow('the output "d" has no digest');
      await expect(update({ stdoutDigest: { hash: 'abc' } })).rejects.toThrow('invalid hash "abc"');
      await expect(update({ stdoutRaw: Buffer.from('a'), stdoutDigest: digestOf(Buffer.from('b')) })).rejects.toThrow(
        'content hashes to',
      );
      expect(await code(get())).toBe('ok');
      const unsized = { instanceName: 'i', actionDigest: { ...action, sizeBytes: -1n } };
      await expect(results.getActionResult(unsized)).rejects.toThrow('invalid blob size: -1');
    });

    it('store their inlined outputs as blobs', async () => {
      const [contents, stdoutRaw] = [randomBytes(20), randomBytes(30)];
      const outputFiles = [{ path: 'o', digest: digestOf(contents), contents }];
      await update({ outputFiles, stdoutRaw, stdoutDigest: digestOf(stdoutRaw), stderrRaw: randomBytes(5) });
      expect(stdoutRaw.equals((await get()).stdoutRaw)).toBe(true);
      expect(contents.equals(await read(`blobs/${digestOf(contents).hash}/20`))).toBe(true);
    });
  });

  it('refuses to decode a stored message of millions of fields', async () => {
    const fields = Buffer.alloc(2 * storedMessageFieldsCountMax + 2, '\x78\0');
    await write(fields, { pieceBytes: 1 << 20 });
    const pages = storage.getTree({ rootDigest: digestOf(fields) })[Symbol.asyncIterator]();
    expect(await code(pages.next())).toBe('InvalidArgument');
  });

  it('names the hash function of a digest that does not match', async () => {
    const digest = digestOf(Buffer.from('other'));
    const { responses } = await storage.batchUpdateBlobs({ requests: [{ digest, data: Buffer.from('bytes') }] });
    expect(responses[0]?.status?.message).toMatch(/^content hashes to sha256:/);
    await expect(read(`blobs/${digest.hash}/5`)).rejects.toThrow(`no blob sha256:${digest.hash}`);
    await expect(read(`blobs/blake3/${digest.hash}/5`)).rejects.toThrow(`no blob blake3:${digest.hash}`);
    expect((await storage.batchReadBlobs({ digests: [digest] })).responses[0]?.status?.message).toContain('sha256:');
    const large = randomBytes(300_000);
    await expect(write(large, { digest: digestOf(randomBytes(300_000)) })).rejects.toThrow(
      `sha256:${digestOf(large).hash}`,
    );
  });

  it('returns all directories of a tree', async () => {
    const leaf = toBinary(
      DirectorySchema,
      create(DirectorySchema, { files: [{ name: 'f', digest: digestOf(Buffer.of(1)) }] }),
    );
    const child = { name: 'c', digest: digestOf(leaf) };
    const root = toBinary(DirectorySchema, create(DirectorySchema, { directories: [child, { ...child, name: 'd' }] }));
    await storage.batchUpdateBlobs({ requests: [leaf, root].map((blob) => ({ digest: digestOf(blob), data: blob })) });
    const found: string[] = [];
    for await (const { directories } of storage.getTree({ rootDigest: digestOf(root) })) {
      for (const { files, directories: below } of directories) found.push(`${files.length} ${below.length}`);
    }
    expect(found).toEqual(['0 2', '1 0']);
    const pagesFrom = async (pageToken: string) => {
      const pages = [];
      for await (const page of storage.getTree({ rootDigest: digestOf(root), pageSize: 1, pageToken }))
        pages.push(page);
      return pages;
    };
    const [first, last] = await pagesFrom('');
    expect([first!.directories.length, last!.nextPageToken]).toEqual([1, '']);
    expect(await pagesFrom(first!.nextPageToken)).toEqual([last]);
    expect(await code(pagesFrom('other'))).toBe('InvalidArgument');
    const missing = storage.getTree({ rootDigest: digestOf(randomBytes(5)) });
    expect(await code(missing[Symbol.asyncIterator]().next())).toBe('NotFound');
  });

  it('splits a blob into chunks, and splices it from them', async () => {
    const blob = randomBytes(3_000_000);
    await write(blob);
    const { chunkDigests } = await storage.splitBlob({ blobDigest: digestOf(blob) });
    expect(chunkDigests.length).toBeGreaterThan(1);
    const turned = [...chunkDigests].reverse();
    const parts = await Promise.all(turned.map(({ hash, sizeBytes }) => read(`blobs/${hash}/${sizeBytes}`)));
    const other = Buffer.concat(parts);
    const spliced = await storage.spliceBlob({ blobDigest: digestOf(other), chunkDigests: turned });
    expect(spliced.blobDigest).toMatchObject(digestOf(other));
    expect(other.equals(await read(`blobs/${digestOf(other).hash}/${other.length}`))).toBe(true);
    expect(await code(storage.spliceBlob({ blobDigest: digestOf(blob.subarray(1)), chunkDigests }))).toBe(
      'InvalidArgument',
    );
  });

  if (!withLargeMessages) return;

  it('accepts any number of blobs in a batch of the advertised size, and refuses a larger batch permanently', async () => {
    const blobs = Array.from({ length: 5000 }, (_, index) => Buffer.from(`tiny ${index}`));
    const digests = blobs.map((blob) => digestOf(blob));
    const written = await storage.batchUpdateBlobs({
      requests: blobs.map((data) => ({ digest: digestOf(data), data })),
    });
    expect(written.responses.map(({ status }) => status?.code)).toEqual(blobs.map(() => 0));
    const { responses } = await storage.batchReadBlobs({ digests });
    expect(responses.map(({ data }) => Buffer.from(data).toString())).toEqual(blobs.map(String));
    for (const size of [(16 << 20) + 1, 18_000_000]) {
      const data = Buffer.alloc(size);
      expect(await code(storage.batchUpdateBlobs({ requests: [{ digest: digestOf(data), data }] }))).toBe(
        'InvalidArgument',
      );
      expect(await code(storage.batchReadBlobs({ digests: [digestOf(data)] }))).toBe('InvalidArgument');
    }
  });

  it('finds as many missing blobs as fit a message, and refuses more with a final code', async () => {
    const find = (length: number) =>
      storage.findMissingBlobs({
        blobDigests: Array.from({ length }, (_, at) => ({ hash: `${at}`.padEnd(64, 'f'), sizeBytes: 1n })),
      });
    expect((await find(90_000)).missingBlobDigests.length).toBe(90_000);
    expect(await code(find(120_000))).toBe('InvalidArgument');
  });

  it('reports success for a result and a directory that are larger than other responses', async () => {
    const digest = digestOf(new Uint8Array(0));
    const files = Array.from({ length: 45_000 }, () => ({ digest: { ...digest, sizeBytes: 1n << 30n } }));
    const directory = toBinary(DirectorySchema, create(DirectorySchema, { files }));
    expect(directory.length).toBeGreaterThan(callLimits.responseBytesMax);
    await write(directory, { pieceBytes: 1 << 20 });
    const counts: number[] = [];
    for await (const { directories } of storage.getTree({ rootDigest: digestOf(directory) })) {
      counts.push(...directories.map(({ files }) => files.length));
    }
    expect(counts).toEqual([files.length]);
    const action = { actionDigest: digestOf(randomBytes(8)) };
    const actionResult = { outputFiles: files.map(() => ({ digest })) };
    expect(await code(results.updateActionResult({ ...action, actionResult }))).toBe('ok');
    expect((await results.getActionResult(action)).outputFiles).toHaveLength(files.length);
  });
}
