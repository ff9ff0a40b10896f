import type { MessageInitShape } from '@bufbuild/protobuf';
import { type ConnectError, createClient } from '@connectrpc/connect';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connectionLimits } from '../../../../src/base/limits/connection.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { connect, FileClient, parseHash } from '../../../../src/client/client.js';
import { codeOfCall } from '../../../../src/client/transport/error-codes.js';
import { encodeDigest } from '../../../../src/client/transport/wire.js';
import { defaultChunking } from '../../../../src/format/chunk/chunking.js';
import { type AssembleRequestSchema, DeltaService } from '../../../../src/gen/cairn/v1/delta_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { allProtocols } from '../../../conformance/wire-protocols.js';
import { password } from '../../../support/access/accounts.js';
import { all } from '../../../support/content/trees.js';
import { type Served, serve, WatchedStore } from '../../../support/servers/served.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { startRpcServer } from '../rpc-server.js';

type Request = MessageInitShape<typeof AssembleRequestSchema>;

const base = seededRandom(1).bytes(200_000);
const baseBlob = { kind: { case: 'blob' as const, value: digestBlob(base).hash } };
const data = Buffer.from('new bytes');
const target = Buffer.concat([base.subarray(100_000), data, base.subarray(0, 10)]);
const digestOf = (bytes: Uint8Array) => encodeDigest(digestBlob(bytes));
const header = { digest: digestOf(target), base: baseBlob };
const copy = (baseStart: number, length: number) => ({ baseStart: BigInt(baseStart), length: BigInt(length) });
const body = { steps: [copy(100_000, 100_000), { length: BigInt(data.length) }, copy(0, 10)], data };

const grpc = allProtocols.find(({ name }) => name === 'gRPC, binary, HTTP/2')!;

let store: WatchedStore;
let served: Served;
let service: ReturnType<typeof createClient<typeof DeltaService>>;
let files: FileClient;

beforeEach(async () => {
  store = new WatchedStore();
  await store.write(base);
  served = await serve(store);
  const connection = grpc.connect(served.url);
  service = createClient(DeltaService, connection.transport);
  files = new FileClient({ addresses: [served.url] });
  return () => connection.close();
});

afterEach(async () => {
  files.close();
  await expect.poll(() => store.openHandles).toBe(0);
  expect(store.misuses).toBe(0);
  await served.server.close();
});

async function* streamOf(requests: readonly Request[]) {
  yield* requests;
}

const assemble = async (...requests: Request[]) => (await all(service.assemble(streamOf(requests)))).at(-1)!.result!;
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code, metadata }: ConnectError) => codeOfCall(code, metadata.get('cairn-error')),
  );
const isStandalone = async (bytes: Uint8Array) =>
  (await store.stat([digestBlob(bytes).hash], { intent: 'keep' }))[0] !== undefined;

/** Makes reads wait until the returned function is called. */
function stallReads(): () => void {
  const resumed = Promise.withResolvers<void>();
  store.beforeRead = () => resumed.promise;
  return () => resumed.resolve();
}

describe('Assemble', () => {
  it('stores a blob, and reports an existing one', async () => {
    await assemble({ header }, body);
    expect(await isStandalone(target)).toBe(true);
    expect(await codeOf(assemble({ header }, body))).toBe('already_exists');
  });

  it('stores a collectable blob', async () => {
    await assemble({ header: { ...header, asPart: true } }, body);
    expect(await store.stat([digestBlob(target).hash])).toEqual([{ size: target.length }]);
    expect(await isStandalone(target)).toBe(false);
  });

  it('adds a file version, but no second one for a retry', async () => {
    const put = (knownVersion: bigint) => assemble({ header: { ...header, file: { name: 'a', knownVersion } } }, body);
    const versions = [await put(0n), await put(0n), await put(1n), await put(1n)];
    expect(versions.map(({ version }) => version)).toEqual([1n, 1n, 2n, 2n]);
    expect(await files.download(versions[0]!.fileId)).toEqual(target);
    const exclusive = { header: { ...header, file: { name: 'a', failIfExists: true } } };
    expect(await codeOf(assemble(exclusive, body))).toBe('already_exists');
  });

  const sized = (size: number) => ({ ...header, digest: { ...header.digest, sizeBytes: BigInt(size) } });
  const other = { ...header, base: { kind: { case: 'blob' as const, value: digestBlob(data).hash } } };
  const asManifest = { ...header, base: { kind: { ...baseBlob.kind, case: 'manifest' as const } } };
  const many = <T>(count: number, item: T) => Array.from({ length: count }, () => item);
  const badRequests: readonly [string, string, Request['header'], ...Request[]][] = [
    ['no header', 'invalid_argument', undefined, body],
    ['no base', 'invalid_argument', { digest: header.digest }, body],
    ['a missing base', 'not_found', other, body],
    ['a blob as a manifest', 'not_found', asManifest, body],
    ['a second header', 'invalid_argument', header, { ...body, header }],
    ['an empty message', 'invalid_argument', header, {}, body],
    ['an empty step', 'invalid_argument', header, { steps: [{ length: 0n }] }, body],
    ['too little data', 'invalid_argument', header, { ...body, data: data.subarray(1) }],
    ['unused data', 'invalid_argument', header, { ...body, data: base }],
    ['other data', 'digest_mismatch', header, { ...body, data: Buffer.from('old bytes') }],
    ['too few bytes', 'digest_mismatch', header, { steps: [copy(100_000, 100_000)] }],
    ['too many bytes', 'digest_mismatch', header, body, body],
    ['a huge step', 'digest_mismatch', header, { steps: [{ length: 2n ** 64n - 1n }] }],
    ['a copy beyond the base', 'out_of_range', header, { steps: [copy(150_000, 100_000)] }],
    ['a tiny copy', 'invalid_argument', header, { steps: [copy(0, 4095)] }],
    ['too many copies of the base', 'too_large', sized(2 ** 30), ...many(5, { steps: [copy(0, base.length)] })],
    ['too many steps', 'too_large', header, { steps: many(1025, { length: 1n }), data: new Uint8Array(1025) }],
    ['an oversized blob', 'too_large', sized(protocolLimits.blobBytesMax + 1), body],
    ['more replicas than exist', 'failed_precondition', { ...header, copiesMin: 2 }, body],
  ];

  it.each(badRequests)('rejects %s with %s, and stores nothing', async (_, code, first, ...rest) => {
    expect(await codeOf(assemble({ ...(first && { header: first }) }, ...rest))).toBe(code);
    expect((await store.usage()).blobs).toBe(1);
    const asFile = first && { header: { ...first, file: { name: 'a' } } as NonNullable<Request['header']> };
    expect(await codeOf(assemble({ ...asFile }, ...rest))).toBe(code);
    expect(await files.find('a')).toBeUndefined();
  });

  it('sends keepalives while the base is slow', async () => {
    const resume = stallReads();
    const results = [];
    for await (const { result } of service.assemble(streamOf([{ header }, body]))) {
      results.push(result);
      resume();
    }
    expect(results[0]).toBeUndefined();
    expect(results.at(-1)).toBeDefined();
  });

  it('ends a call whose client stalls between messages', async ({ onTestFinished }) => {
    const clock = new ManualClock();
    const unused = () => expect.unreachable();
    const noFiles = { upload: unused, beginVersion: unused, hold: unused, chunking: defaultChunking };
    const sessions = { originOf: unused, info: unused, append: unused };
    const server = await startRpcServer({ store, clock, delta: { files: noFiles, sessions } });
    const connection = grpc.connect(server.baseUrl);
    onTestFinished(() => server.stop().then(connection.close));
    async function* stalled() {
      yield { header };
      await new Promise(() => {});
    }
    const writesBefore = store.writesBegun;
    const call = codeOf(all(createClient(DeltaService, connection.transport).assemble(stalled())));
    await expect.poll(() => store.writesBegun).toBeGreaterThan(writesBefore);
    clock.advance(connectionLimits.stalledBodyMillisecondsMax);
    expect(await call).toBe('timeout');
  });

  it('closes the base and stores nothing when the client leaves', async () => {
    const resume = stallReads();
    const leaving = new AbortController();
    const call = all(service.assemble(streamOf([{ header }, body]), { signal: leaving.signal }));
    await expect.poll(() => store.openHandles).toBe(1);
    leaving.abort();
    await expect(call).rejects.toThrow();
    // A later call on the same connection proves that the server has seen the reset.
    await all(service.promote({}));
    resume();
    await expect.poll(() => store.openHandles).toBe(0);
    expect(await isStandalone(target)).toBe(false);
  });
});

describe('ListChunks and ReadRanges', () => {
  const range = (start: number, length: number) => ({ start: BigInt(start), length: BigInt(length) });
  const read = async (content: object, ranges: ReturnType<typeof range>[]) =>
    Buffer.concat((await all(service.readRanges({ content, ranges }))).map(({ data }) => data));

  it('treat a file like the blob with the same bytes', async () => {
    const { manifest } = await files.info((await files.upload('a', base)).file_id);
    const file = { kind: { case: 'manifest' as const, value: parseHash(manifest!) } };
    const list = (content: object) => service.listChunks({ content, averageBytes: 16_384 });
    expect(await list(file)).toEqual(await list(baseBlob));
    for (const content of [file, baseBlob]) {
      const bytes = await read(content, [range(5, 10), range(15, 0), range(15, 5), range(70_000, 130_000)]);
      expect(bytes).toEqual(Buffer.concat([base.subarray(5, 20), base.subarray(70_000)]));
    }
  });

  it('do not serve a cached list of a deleted blob', async () => {
    const list = () => codeOf(service.listChunks({ content: baseBlob, averageBytes: 16_384 }));
    expect(await list()).toBe('ok');
    await store.delete([baseBlob.kind.value]);
    expect(await list()).toBe('not_found');
  });

  it.each([
    { averageBytes: 1024, start: 0n, code: 'invalid_argument' },
    { averageBytes: 20_000, start: 0n, code: 'invalid_argument' },
    { averageBytes: 2 ** 21, start: 0n, code: 'invalid_argument' },
    { averageBytes: 16_384, start: 200_001n, code: 'out_of_range' },
  ])('reject chunks of $averageBytes from $start', async ({ code, ...request }) => {
    expect(await codeOf(service.listChunks({ content: baseBlob, ...request }))).toBe(code);
  });

  it.each([
    { name: 'overlapping ranges', ranges: [range(0, 10), range(9, 10)], code: 'invalid_argument' },
    { name: 'a range beyond the end', ranges: [range(199_999, 2)], code: 'out_of_range' },
    { name: 'too many ranges', ranges: Array.from({ length: 1025 }, (_, i) => range(2 * i, 1)), code: 'too_large' },
  ])('reject $name', async ({ ranges, code }) => {
    expect(await codeOf(read(baseBlob, ranges))).toBe(code);
  });
});

describe('Promote', () => {
  it('makes collectable blobs standalone, and returns the missing ones', async () => {
    const random = seededRandom(2);
    const collectable = [random.bytes(300_000), ...Array.from({ length: 20 }, () => random.bytes(60_000))];
    for (const bytes of collectable) await store.write(bytes, { collectable: true });
    const absent = [data, target].map(digestOf);
    const digests = [...[base, ...collectable].map(digestOf), ...absent, ...absent];
    const { result } = (await all(service.promote({ digests }))).at(-1)!;
    expect(result?.missing.map(({ sizeBytes }) => Number(sizeBytes))).toEqual([data.length, target.length]);
    for (const bytes of collectable) expect(await isStandalone(bytes)).toBe(true);
  });

  it('rejects too many digests', async () => {
    const digests = Array.from({ length: protocolLimits.batchItemsCountMax + 1 }, () => header.digest);
    expect(await codeOf(all(service.promote({ digests })))).toBe('too_large');
  });
});

it('stores nothing during maintenance', async () => {
  const collectable = seededRandom(3).bytes(100);
  await store.write(collectable, { collectable: true });
  await files.upload('a', target);
  const client = connect(served.url);
  const cluster = await client.cluster();
  for (const { nodeId } of await cluster.nodes()) await cluster.order(nodeId, 'maintenance');
  client.close();
  expect(await codeOf(assemble({ header }, body))).toBe('no_node');
  expect(await codeOf(assemble({ header: { ...header, file: { name: 'a', knownVersion: 1n } } }, body))).toBe(
    'no_node',
  );
  expect(await codeOf(all(service.promote({ digests: [digestOf(collectable)] })))).toBe('no_node');
});

it('requires the permissions to read and to write for Assemble and Promote', async () => {
  const anonymous = connect(served.url);
  await (await anonymous.accounts()).addAccount({ name: 'admin', password, roles: ['admin'] });
  const admin = connect(served.url, { user: 'admin', password });
  for (const [operations, code] of [
    [['read'], 'permission_denied'],
    [['write'], 'permission_denied'],
    [['read', 'write'], 'ok'],
  ] as const) {
    const { token } = await (await admin.accounts()).createToken({ operations });
    const headers = { authorization: `Bearer ${token}` };
    expect(await codeOf(all(service.assemble(streamOf([{ header }, body]), { headers })))).toBe(code);
    expect(await codeOf(all(service.promote({}, { headers })))).toBe(code);
  }
  anonymous.close();
  admin.close();
});
