// SplitBlob and SpliceBlob on a server whose blobs share their chunks.

import { createHash } from 'node:crypto';
import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { describe, expect, it } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { gatewayLimits } from '../../../../src/base/limits/gateway.js';
import { connect } from '../../../../src/client/connect.js';
import {
  Capabilities,
  ContentAddressableStorage,
  DigestFunction_Value,
} from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../../../src/server/config/config.js';
import { basic, password } from '../../../support/access/accounts.js';
import { withInsertion } from '../../../support/content/text-bytes.js';
import { runCairn } from '../../../support/processes/cairn-process.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { serve } from '../../../support/servers/served.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { withDirectory } from '../../../support/stores/local-store.js';

const { SHA256, BLAKE3 } = DigestFunction_Value;
const averageBytes = 128 * 1024;
const blob = Buffer.from(seededRandom(1).bytes(1_500_000));

async function withServer(
  digestFunction: DigestFunction_Value,
  settings: Partial<ServerConfig>,
  body: (server: ReturnType<typeof clientsOf>) => Promise<void>,
): Promise<void> {
  await withDirectory(async (data) => {
    const chunking = { kind: 'fastcdc', averageBytes } as const;
    const { server, url } = await serve(undefined, { data, gateways: ['bazel'], chunking, ...settings });
    await body(clientsOf(url, digestFunction)).finally(() => server.close());
  });
}

function clientsOf(url: string, digestFunction: DigestFunction_Value) {
  const transport = createGrpcTransport({ baseUrl: url });
  const storage = createClient(ContentAddressableStorage, transport);
  const digestOf = (data: Uint8Array) => ({
    hash: digestFunction === BLAKE3 ? hashHex(digestBlob(data).hash) : createHash('sha256').update(data).digest('hex'),
    sizeBytes: BigInt(data.length),
  });
  type RemoteDigest = ReturnType<typeof digestOf>;
  const as = (user: string | undefined) => ({ headers: user === undefined ? {} : { authorization: basic(user) } });
  return {
    url,
    digestOf,
    capabilities: () => createClient(Capabilities, transport).getCapabilities({}),
    async upload(...blobs: Uint8Array[]) {
      for (const data of blobs) {
        await storage.batchUpdateBlobs({ digestFunction, requests: [{ digest: digestOf(data), data }] });
      }
    },
    async read(digests: RemoteDigest[], user?: string) {
      const { responses } = await storage.batchReadBlobs({ digestFunction, digests }, as(user));
      return Buffer.concat(responses.map(({ data }) => data));
    },
    split: async (data: Uint8Array, user?: string) =>
      (await storage.splitBlob({ digestFunction, blobDigest: digestOf(data) }, as(user))).chunkDigests,
    splice: (data: Uint8Array, chunks: Uint8Array[]) =>
      storage.spliceBlob({ digestFunction, blobDigest: digestOf(data), chunkDigests: chunks.map(digestOf) }),
    async storedBytes() {
      const client = connect(url);
      const { bytes, storedBytes = bytes } = await client.usage().finally(() => client.close());
      return storedBytes!;
    },
    async addReader() {
      const add = (name: string, role: string, env = {}) =>
        runCairn(['user', 'add', name, '--role', role], { server: url, input: `${password}\n`, env });
      await add('root', 'admin');
      const { stdout } = await runCairn(['token', 'create', '--user', 'root'], {
        server: url,
        env: { CAIRN_PASSWORD: password },
      });
      expect(await add('reader', 'reader', { CAIRN_TOKEN: stdout.split('\n')[0]! })).toMatchObject({ code: 0 });
    },
  };
}

const cut = (bytes: Buffer, size: number) =>
  Array.from({ length: Math.ceil(bytes.length / size) }, (_, index) =>
    bytes.subarray(index * size, (index + 1) * size),
  );

describe.each([
  { name: 'SHA-256', digestFunction: SHA256 },
  { name: 'BLAKE3', digestFunction: BLAKE3 },
])('with $name', ({ digestFunction }) => {
  it('splices without a second copy, and splits into the same chunks', () =>
    withServer(digestFunction, {}, async (server) => {
      const chunks = cut(blob, 200_000);
      await server.upload(...chunks);
      await server.splice(blob, chunks);
      expect(await server.storedBytes()).toBeLessThan(blob.length + 2000);
      expect((await server.read([server.digestOf(blob)])).equals(blob)).toBe(true);
      expect(await server.split(blob)).toMatchObject(chunks.map(server.digestOf));
    }));

  it('splits a whole blob for a reader, without a second copy, into chunks that a similar blob shares', () =>
    withServer(digestFunction, {}, async (server) => {
      const edited = withInsertion(blob);
      await server.upload(blob, edited);
      const first = await server.split(blob);
      expect(await server.storedBytes()).toBeLessThan(2 * blob.length + 2000);
      await server.addReader();
      const second = await server.split(edited, 'reader');
      expect((await server.read(second, 'reader')).equals(edited)).toBe(true);
      expect(second.length).toBeGreaterThan(5);
      expect(second.filter(({ hash }) => !first.some((other) => other.hash === hash)).length).toBeLessThan(3);
    }));
});

it('announces the parameters with which it cuts blobs', () =>
  withServer(SHA256, {}, async (server) => {
    const { cacheCapabilities } = await server.capabilities();
    expect(cacheCapabilities?.fastCdc2020Params).toMatchObject({ avgChunkSizeBytes: BigInt(averageBytes), seed: 0 });
  }));

it('stores nothing under a digest that the chunks do not have', () =>
  withServer(SHA256, {}, async (server) => {
    const chunks = cut(blob, 250_000);
    await server.upload(...chunks);
    const reversed = chunks.toReversed();
    await expect(server.splice(blob, reversed)).rejects.toMatchObject({ code: Code.InvalidArgument });
    await expect(server.splice(blob, chunks.slice(1))).rejects.toMatchObject({ code: Code.InvalidArgument });
    await expect(server.split(blob)).rejects.toMatchObject({ code: Code.NotFound });
    await expect(server.splice(edit(blob), [edit(chunks[0]!), ...chunks.slice(1)])).rejects.toMatchObject({
      code: Code.NotFound,
    });
  }));

const edit = (bytes: Buffer) => Buffer.concat([Buffer.of(~bytes[0]!), bytes.subarray(1)]);

it('splices tiny chunks into a plain blob', () =>
  withServer(BLAKE3, {}, async (server) => {
    const small = blob.subarray(0, 100_000);
    await server.upload(...cut(small, 5000));
    await server.splice(small, cut(small, 5000));
    expect((await server.read([server.digestOf(small)])).equals(small)).toBe(true);
  }));

it('without chunk sharing, lets the client fall back to the whole blob, and stores nothing', () =>
  withServer(SHA256, { chunkSharing: false }, async (server) => {
    await server.upload(blob);
    await expect(server.split(blob)).rejects.toMatchObject({ code: Code.NotFound });
    expect(await server.storedBytes()).toBe(blob.length);
  }));

it('lets the client fall back from a blob with too many chunks', () =>
  withServer(SHA256, {}, async (server) => {
    lowerLimits(gatewayLimits, { remoteChunksCountMax: 2 });
    await server.upload(blob);
    await expect(server.split(blob)).rejects.toMatchObject({ code: Code.NotFound });
  }));

it('in a cache full of leased blobs, responds to a split and a splice so that Bazel continues', () =>
  withServer(SHA256, { cache: { bytesMax: 2 ** 21, keepSeconds: 3600, whenFull: 'refuse' } }, async (server) => {
    const [head, tail] = [blob, Buffer.from('tail')];
    await server.upload(head, tail);
    expect((await server.read([server.digestOf(blob)])).equals(blob)).toBe(true);
    await expect(server.split(blob)).rejects.toMatchObject({ code: Code.NotFound });
    const splicing = server.splice(Buffer.concat([head, tail]), [head, tail]);
    await expect(splicing).rejects.toMatchObject({ code: Code.FailedPrecondition });
  }));
